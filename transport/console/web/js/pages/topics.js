import { $, h, statusIcon, setStatus, setText, attr, segmented, setQuery, errorHandler, placeholder, cmd } from '../dom.js';
import { bytes, int, orDash, short, and } from '../format.js';
import { virtualTable, csvButton } from '../table.js';
import { spark } from '../chart.js';
import { request, poll, onTick, topicsVersion } from '../source.js';
import { createTopic } from '../topic_changes.js';

const order = { bad: 0, risk: 1, wait: 2, none: 3, ok: 4 };
const needsAttention = (x) => order[x.level] < 3;
const shown = {
	all: ['All', (x) => !x.internal],
	needs: ['Needs attention', needsAttention],
	fewer: ['Under-replicated', (x) => x.inSync < x.copies],
	internal: ['Internal', (x) => x.internal],
};

export function topics() {
	let all = null,
		revision = null,
		rates = new Map(), // not objects: "constructor" is a valid topic name
		sparklines = new Map(),
		sizes = new Map();
	const sizeOf = (x) => sizes.get(x.name)?.bytes ?? -1;
	const rateOf = (x) => rates.get(x.name) || 0;
	const url = new URLSearchParams(location.search);
	let which = url.get('show') in shown ? url.get('show') : 'all';

	const table = virtualTable({
		label: 'Topics',
		columns: [
			{ id: 'name', name: 'Name', sort: (x) => x.name },
			{ id: 'state', name: 'ISR', width: '19%', opt: true, sort: (x) => order[x.level] },
			{ id: 'rule', name: 'Commit rule', width: '16%', opt: true, sort: (x) => x.rule + x.durability },
			{ id: 'parts', name: 'Partitions', num: true, width: '10%', opt: true, sort: (x) => x.partitions },
			{ id: 'size', name: 'Size', num: true, width: '10%', opt: true, sort: sizeOf },
			{ id: 'rate', name: 'Records/s', num: true, width: '20%', sort: rateOf },
		],
		row() {
			const state = statusIcon('ok'),
				link = h('a', { class: 'rowlink' }),
				sub = h('span', { class: 'sub' }),
				line = spark(64, 20);
			const pip = h('span', { class: 'pips', 'aria-hidden': 'true' }),
				summary = h('span'),
				rate = h('span', { style: 'min-width:5ch' });
			const cells = [
				h('td', { class: 'cut' }, state, ' ', link, sub),
				h('td', { class: 'opt' }, pip, summary),
				h('td', { class: 'opt quiet' }),
				h('td', { class: 'num opt' }),
				h('td', { class: 'num opt' }),
				h('td', { class: 'num' }, h('span', { style: 'display:flex;gap:12px;align-items:center;justify-content:flex-end' }, line.el, rate)),
			];
			let rendered = null,
				drawn = null;
			return {
				el: h('tr', {}, cells),
				show(x) {
					if (rendered !== x) {
						rendered = x;
						setStatus(state, x.level);
						state.style.visibility = needsAttention(x) ? 'visible' : 'hidden';
						setText(link, x.name);
						attr(link, 'href', `topic.html?name=${encodeURIComponent(x.name)}`);
						attr(link, 'title', x.name);
						setText(sub, `${x.rule}, ${x.partitions} ${x.partitions === 1 ? 'partition' : 'partitions'}, ${x.says}`);
						const copies = Math.min(x.copies, 9);
						pip.replaceChildren(...Array.from({ length: copies }, (_, k) => h('i', { class: k < x.inSync ? '' : 'unsynced' })));
						pip.className = `pips ${needsAttention(x) ? x.level : ''}`;
						setText(summary, x.says);
						summary.className = needsAttention(x) ? x.level : 'quiet';
						setText(cells[2], `${x.rule}, ${x.durability}`);
						setText(cells[3], int(x.partitions));
					}
					setText(cells[4], orDash(sizeOf(x), bytes));
					setText(rate, short(rateOf(x)));
					const points = sparklines.get(x.name) || null;
					if (drawn !== points) {
						drawn = points;
						line.draw(points || [0, 0]);
					}
				},
			};
		},
	});

	const field = h('input', {
		class: 'field',
		type: 'search',
		placeholder: 'Filter by name',
		'aria-label': 'Filter by name',
		value: url.get('q') || '',
		oninput: apply,
	});
	const found = h('span', { class: 'end', 'aria-live': 'polite' });
	const choice = segmented(
		'Show',
		Object.entries(shown).map(([id, [text]]) => [id, text]),
		() => which,
		(id) => {
			which = id;
			apply();
		},
	);
	let list = [],
		ranked = false,
		positions = new Map(); // rows move only when their level changes, so that a click hits the intended one
	const position = (x) => positions.get(x.name) ?? Infinity;
	const exportButton = csvButton('topics.csv', () => [
		['name', 'inSync', 'copies', 'rule', 'durability', 'partitions', 'recordsPerSecond', 'bytes'],
		...list.map((x) => [x.name, x.inSync, x.copies, x.rule, x.durability, x.partitions, Math.round(rateOf(x)), sizeOf(x)]),
	]);
	$('#tools').append(
		field,
		choice,
		found,
		exportButton,
		h('button', { class: 'btn', type: 'button', onclick: () => createTopic(refresh) }, 'New topic'),
	);

	function apply() {
		if (!all) return;
		const q = field.value.trim().toLowerCase();
		list = all.filter((x) => shown[which][1](x) && x.name.toLowerCase().includes(q));
		table.set(list);
		setText(found, q ? `${int(list.length)} of ${int(all.filter(shown[which][1]).length)}` : '');
		$('#none').hidden = list.length > 0;
		$('#table').hidden = !list.length;
		setText($('#none'), q ? `No topic here has “${field.value}” in its name.` : which === 'needs' ? 'No topic needs attention.' : 'None.');
		setQuery({ q, show: which !== 'all' && which });
	}

	function show(response) {
		const first = !all;
		all = response.topics;
		revision = response.revision;
		if (!all.some((x) => !x.internal) && which === 'all') {
			$('#table').replaceChildren(
				placeholder(
					'No topics yet',
					'A topic is a named log that producers write to.',
					cmd('cordwood topic create orders --partitions 3'),
				),
			);
			return;
		}
		if (table.el.parentNode !== $('#table')) $('#table').replaceChildren(table.el);
		const alerts = all
			.filter(needsAttention)
			.sort((a, b) => order[a.level] - order[b.level])
			.map((x) => `${x.name} ${{ bad: x.inSync ? x.says : 'is offline', risk: 'has one in-sync replica' }[x.level]}`);
		const few = alerts.length > 3 ? [...alerts.slice(0, 2), `${int(alerts.length - 2)} more need attention`] : alerts;
		setText($('#finding'), alerts.length ? `${and(few)}.` : all.some(shown.fewer[1]) ? 'Some topics are under-replicated.' : 'All replicas are in sync.');
		Object.values(shown).forEach(([text, test], i) => choice.name(i, `${text} ${int(all.filter(test).length)}`));
		sort();
		apply();
		if (first) ratePoller.refresh();
	}
	function sort() {
		all.sort((a, b) => order[a.level] - order[b.level] || (position(a) < position(b) ? -1 : position(a) > position(b) ? 1 : rateOf(b) - rateOf(a) || (a.name < b.name ? -1 : 1)));
		positions = new Map(all.map((x, i) => [x.name, i]));
	}
	const errorBox = h('div'),
		failed = errorHandler(errorBox);
	$('#table').before(errorBox);
	const refresh = () =>
		request('topics').then((response) => {
			failed(null);
			show(response);
		}, failed);
	refresh();
	const ratePoller = poll(
		'rates',
		() => ({ trail: table.seen().map((x) => x.name) }),
		(response) => {
			rates = new Map(Object.entries(response.rates));
			sparklines = new Map(Object.entries(response.trails));
			if (!ranked && all) {
				ranked = true; // the busiest come first, and stay where they are
				positions = new Map();
				sort();
				apply();
			}
			table.tick(Date.now());
		},
		{ every: 2 },
	);
	const showSizes = (response) => {
		sizes = new Map(Object.entries(response.topics));
		table.tick(Date.now());
	};
	poll('sizes', {}, showSizes, { every: 5, failed: (e) => e && showSizes({ topics: {} }) });
	let nextRefresh = Date.now() + 3000,
		version = null;
	onTick((c) => {
		version ??= topicsVersion(c);
		const stale = c.revision !== revision || topicsVersion(c) !== version;
		if (stale && Date.now() > nextRefresh) {
			version = topicsVersion(c);
			nextRefresh = Date.now() + 5000; // rate limit: an unhealthy cluster changes constantly
			refresh();
		}
	});
}
