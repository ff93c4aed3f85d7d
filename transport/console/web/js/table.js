// A table of any length that scrolls with the page: a real <table> with as many rows as fit the window.
import { h, attr } from './dom.js';

/** A plain table. A head is 'Name', or 'Name|num opt' with the classes of its column, or '_Name' where only a screen reader needs it; row() gives a row the same ones. */
export const plainTable = (label, headers, body, props) =>
	h(
		'div',
		{ class: 'scroll-x' },
		h(
			'table',
			{ class: 'tbl', 'aria-label': label, ...props },
			h(
				'thead',
				{},
				row(
					headers,
					headers.map((x) => (x[0] === '_' ? h('span', { class: 'sr' }, x.slice(1).split('|')[0]) : x.split('|')[0])),
					'th',
				),
			),
			body,
		),
	);
export const row = (headers, children, tag = 'td') =>
	h(
		'tr',
		{},
		headers.map((x, i) => h(tag, { class: x.split('|')[1], scope: tag === 'th' && 'col' }, children[i])),
	);

/**
 * Makes a plain table sortable: by maps each sortable header to an item's value. Returns a function that orders items by rank, then by
 * their previous position. A changed value never moves a row, so that a click hits the intended one.
 */
export function sortable(table, by, key, redraw, rank = () => 0) {
	let positions = new Map(),
		now = [],
		sortedBy = null,
		down = true;
	const savePositions = () => (positions = new Map(now.map((x, i) => [key(x), i])));
	for (const th of table.querySelectorAll('thead th')) {
		const value = by[th.textContent];
		if (!value) continue;
		const click = () => {
			down = sortedBy === th ? !down : th.classList.contains('num');
			if (sortedBy && sortedBy !== th) attr(sortedBy, 'aria-sort', null);
			sortedBy = th;
			attr(th, 'aria-sort', down ? 'descending' : 'ascending');
			const keyed = now.map((x) => [value(x), x]);
			keyed.sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0) * (down ? -1 : 1));
			now = keyed.map((x) => x[1]);
			savePositions();
			redraw();
		};
		th.replaceChildren(h('button', { type: 'button', onclick: click }, th.textContent));
	}
	const position = (x) => positions.get(key(x)) ?? positions.size;
	return (items) => {
		now = items.slice().sort((a, b) => (sortedBy ? 0 : rank(a) - rank(b)) || position(a) - position(b));
		savePositions();
		return now;
	};
}

/**
 * Escapes a CSV cell so that no spreadsheet evaluates it. Some importers trim whitespace or split at semicolons and tabs, so a formula
 * can also start after those.
 * @param {string | number} value
 * @returns {string}
 */
function csvCell(value) {
	if (typeof value !== 'string') return String(value);
	const text = value.replace(/(^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g, "$1'");
	return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** @type {(cells: (string | number | null)[]) => string} */
export const csvLine = (cells) => cells.map((x) => csvCell(x ?? '')).join(',');

/** @type {(name: string, file: Blob) => void} */
export function download(name, file) {
	const a = h('a', { download: name, href: URL.createObjectURL(file) });
	a.click();
	URL.revokeObjectURL(a.href);
}

/** A button that downloads lines(), a header and its rows, as CSV. */
export function csvButton(name, lines) {
	const onclick = () => download(name, new Blob([lines().map(csvLine).join('\n')], { type: 'text/csv' }));
	return h('button', { class: 'btn', type: 'button', onclick }, 'Export CSV');
}

/**
 * columns: [{ id, name, num, width, opt, sort: (item) => value }]; row() makes { el, show(item, t) } once for each visible row.
 * Rows are reordered only when a header is clicked.
 */
export function virtualTable({ label, columns, row }) {
	const body = h('tbody');
	const before = h('tr', { class: 'pad', 'aria-hidden': 'true' }, h('td'));
	const after = h('tr', { class: 'pad', 'aria-hidden': 'true' }, h('td'));
	const headers = columns.map((c) =>
		h(
			'th',
			{
				scope: 'col',
				class: [c.num && 'num', c.opt && 'opt'].filter(Boolean).join(' '),
				style: c.width && `width:${c.width}`,
			},
			c.sort ? h('button', { type: 'button', onclick: () => sort(c.id) }, c.name) : c.name,
		),
	);
	const table = h(
		'table',
		{ class: 'tbl sticky virtual', 'aria-label': label },
		h('thead', {}, h('tr', {}, headers)),
		body,
	);
	body.append(before, after);
	let items = [],
		first = -1,
		by = null,
		down = true,
		height = 36;
	const pool = [];

	function sort(id) {
		if (by === id) down = !down;
		else {
			by = id;
			down = Boolean(columns.find((c) => c.id === id).num);
		}
		columns.forEach((c, i) => attr(headers[i], 'aria-sort', c.id === by ? (down ? 'descending' : 'ascending') : null));
		order();
		first = -1;
		layout();
	}
	function order() {
		const value = columns.find((c) => c.id === by)?.sort;
		if (!value) return;
		const keyed = items.map((x) => [value(x), x]);
		keyed.sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0) * (down ? -1 : 1));
		items = keyed.map((x) => x[1]);
	}
	const overscan = 8; // rows above and below the window, so that a short scroll needs no rendering
	function layout() {
		const top = Math.floor(-(table.getBoundingClientRect().top + 33) / height);
		const n = Math.min(Math.ceil(innerHeight / height) + 2 * overscan, items.length);
		const at = Math.max(0, Math.min(items.length - n, top - overscan));
		if (
			first >= 0 &&
			pool.length === n &&
			(at === first || (Math.abs(at - first) < overscan - 2 && at > 0 && at < items.length - n))
		)
			return;
		const resized = pool.length !== n;
		while (pool.length < n) {
			const r = row();
			pool.push(r);
			after.before(r.el);
		}
		while (pool.length > n) pool.pop().el.remove();
		const moved = first < 0 || resized ? n : at - first,
			now = Date.now();
		first = at;
		before.firstChild.style.height = `${at * height}px`;
		after.firstChild.style.height = `${Math.max(0, items.length - at - n) * height}px`;
		if (Math.abs(moved) >= n) {
			show(now);
			return;
		}
		// rows that left on one side come in on the other; those between are not touched
		for (let i = 0; i < Math.abs(moved); i++) {
			const down = moved > 0,
				r = down ? pool.shift() : pool.pop();
			if (down) {
				pool.push(r);
				after.before(r.el);
			} else {
				pool.unshift(r);
				before.after(r.el);
			}
		}
		for (let i = 0; i < Math.abs(moved); i++) fill(moved > 0 ? n - 1 - i : i, now);
	}
	function fill(i, t) {
		attr(pool[i].el, 'aria-rowindex', first + i + 2);
		pool[i].show(items[first + i], t);
	}
	function show(t) {
		for (let i = 0; i < pool.length; i++) fill(i, t);
	}
	let scheduled = false;
	const scheduleLayout = () => {
		if (!scheduled) {
			scheduled = true;
			requestAnimationFrame(() => {
				scheduled = false;
				layout();
			});
		}
	};
	addEventListener('scroll', scheduleLayout, { passive: true });
	new ResizeObserver(() => {
		const seen = pool[0]?.el.offsetHeight;
		if (seen && seen !== height) {
			height = seen;
			first = -1;
		}
		scheduleLayout();
	}).observe(document.documentElement);
	return {
		el: table,
		set(next) {
			items = next.slice();
			order();
			attr(table, 'aria-rowcount', items.length + 1);
			first = -1;
			layout();
			const seen = pool[0]?.el.offsetHeight;
			if (seen && seen !== height) {
				height = seen;
				first = -1;
				layout();
			}
		},
		tick: (t) => (first < 0 ? layout() : show(t)), // after a resize, the rows have no items until the next layout
		/** The items that have a row now. */
		seen: () => (first < 0 ? [] : items.slice(first, first + pool.length)),
	};
}
