import { $, h, errorView } from '../dom.js';
import { base } from '../source.js';

/** A page of docs/operate, served by the node so that it works without internet access. */
export async function docs() {
	const name = new URLSearchParams(location.search).get('page') || '';
	const box = $('#text');
	const response = await fetch(new URL(`docs/operate/${encodeURIComponent(name)}.md`, base)).catch(() => null);
	if (!response?.ok) {
		box.append(errorView({ message: response ? `There is no page ${name}.` : 'This node is not responding.' }));
		return;
	}
	box.append(...blocks(await response.text()));
	document.title = `${$('h1', box)?.textContent || name} · Cordwood`;
	document.getElementById(location.hash.slice(1))?.scrollIntoView();
}

/** @param {string} title of a section. Returns its anchor, as GitHub derives it. */
const anchor = (title) => title.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-');

/** The Markdown that our pages use: titles, paragraphs, lists, tables and code. */
function blocks(text) {
	return text
		.split(/(^```\w*\n[^]*?^```$)/m)
		.flatMap((part) => (part.startsWith('```') ? [h('pre', { class: 'mono', tabindex: '0' }, part.replace(/^```\w*\n|\n```$/g, ''))] : part.split(/\n{2,}/).map(block)))
		.filter(Boolean);
}

function block(text) {
	const lines = text.trim().split('\n');
	if (!lines[0]) return null;
	const [, level, title] = lines[0].match(/^(#+) (.*)/) || [];
	if (title) return h(`h${level.length}`, { id: anchor(title) }, inline(title));
	const item = /^(- |\d+\. )/;
	if (item.test(lines[0])) {
		const items = text.trim().split(/\n(?=- |\d+\. )/);
		return h(/^\d/.test(lines[0]) ? 'ol' : 'ul', {}, items.map((x) => h('li', {}, inline(x.replace(item, '')))));
	}
	if (lines[0].startsWith('|')) {
		const cells = (line) => line.replace(/^\| ?| ?\|$/g, '').split(/ ?(?<!\\)\| ?/);
		const [head, , ...rows] = lines.map(cells);
		return h(
			'div',
			{ class: 'scroll-x', tabindex: '0', role: 'group', 'aria-label': 'Table' },
			h(
				'table',
				{ class: 'tbl' },
				h('thead', {}, h('tr', {}, head.map((x) => h('th', { scope: 'col' }, inline(x))))),
				h('tbody', {}, rows.map((r) => h('tr', {}, r.map((x) => h('td', { class: 'wrap' }, inline(x)))))),
			),
		);
	}
	return h('p', {}, inline(text.trim()));
}

/** Code, bold words and links. Other pages of docs/operate open here; what is elsewhere in the repository is named. */
function inline(text) {
	return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((x) => {
		if (x.startsWith('`')) return h('code', {}, x.slice(1, -1));
		if (x.startsWith('**')) return h('strong', {}, x.slice(2, -2));
		const [, name, to] = x.match(/^\[(.+)\]\((.+)\)$/) || [];
		if (!name) return x;
		if (to.startsWith('#')) return h('a', { href: to }, inline(name));
		const [, page, section = ''] = to.match(/^([\w-]+)\.md(#.*)?$/) || [];
		return page ? h('a', { href: `docs.html?page=${page}${section}` }, inline(name)) : [inline(name), h('span', { class: 'quiet' }, ` (${to.replace(/^(\.\.\/)+/, '')})`)];
	});
}
