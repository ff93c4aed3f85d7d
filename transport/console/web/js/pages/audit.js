import { $, h, list, statusIcon, setText, attr, segmented, setQuery, placeholder, cmd, errorHandler } from '../dom.js';
import { int, timestamp, count } from '../format.js';
import { plainTable, row, csvButton } from '../table.js';
import { poll } from '../source.js';

const kinds = { all: 'All', change: 'Changes', refused: 'Denied', read: 'Records read' };
const times = { '1h': ['Last hour', 3600], '24h': ['Last 24 hours', 86_400], '30d': ['Last 30 days', 30 * 86_400] };
const rowsMax = 500;
const kindOf = (x) => (x.outcome === 'refused' || x.outcome === 'tolerated' ? 'refused' : x.action.startsWith('read records') ? 'read' : 'change');
const principal = (x) => x.principal.replace(/^User:/, '') || 'anonymous';

export function audit() {
	const url = new URLSearchParams(location.search);
	let kind = url.get('show') in kinds ? url.get('show') : 'all',
		opened = null,
		read = 0, // older events were not fetched
		all = [],
		shown = [];
	const text = (x) => [x.principal, x.address, x.says, x.clientId].join(' ').toLowerCase();
	const key = (x) => `${x.time} ${x.node} ${x.principal} ${x.says}`;
	const field = h('input', { class: 'field', type: 'search', placeholder: 'Principal, action or address', 'aria-label': 'Filter', value: url.get('q') || '', oninput: () => draw() });
	const since = h(
		'select',
		{ class: 'field', 'aria-label': 'Time range', onchange: () => poller.refresh() },
		Object.entries(times).map(([k, [name]]) => h('option', { value: k, selected: k === (url.get('range') || '24h') }, name)),
	);
	const choose = segmented(
		'Show',
		Object.entries(kinds),
		() => kind,
		(id) => {
			kind = id;
			draw();
		},
	);
	const columns = ['Time|quiet wrap', 'Principal|wrap', 'Address|quiet opt', 'Action|wrap', 'Outcome|opt'];
	const body = h('tbody');
	const exportButton = csvButton('audit.csv', () => [
		['time', 'who', 'from', 'action', 'type', 'name', 'outcome', 'times'],
		...shown.map((x) => [x.time, x.principal, x.address, x.action, x.resource.type, x.resource.name, x.outcome, x.count || 1]),
	]);
	const omitted = h('span', { class: 'end' });
	$('#tools').append(field, choose, since, omitted, exportButton);
	const errorBox = h('div'),
		missing = h('div');
	$('#table').append(errorBox, missing, plainTable('Audit events', columns, body));

	const make = (x) => {
		const open = h(
			'button',
			{
				class: 'btn text plain',
				type: 'button',
				'aria-expanded': 'false',
				onclick: () => {
					opened = opened === key(x) ? null : key(x);
					draw();
				},
			},
			kindOf(x) === 'refused' && [statusIcon('wait', 'refused'), ' '],
			x.says,
		);
		return row(columns, [timestamp(new Date(x.time)), principal(x), x.address, open, x.count > 1 ? `${x.outcome}, ${int(x.count)} times` : x.outcome]);
	};
	const detail = (x) => {
		const facts = [
			['Address', x.address || '–'],
			['Client', x.clientId || '–'],
			['Request', x.api],
			['Node', `n${x.node}`],
			x.error && ['Error', x.error],
			...Object.entries(x.before || {}).map(([k, v]) => [`${k} before`, v]),
			...Object.entries(x.after || {}).map(([k, v]) => [`${k} after`, v]),
		].filter(Boolean);
		return h(
			'tr',
			{},
			h('td', { colspan: columns.length, style: 'padding:0' }, h('div', { class: 'record' }, h('dl', { class: 'facts' }, facts.map(([k, v]) => [h('dt', {}, k), h('dd', {}, v)])))),
		);
	};
	function draw() {
		const q = field.value.trim().toLowerCase();
		shown = all.filter((x) => (kind === 'all' || kindOf(x) === kind) && text(x).includes(q));
		setText(omitted, shown.length > rowsMax ? `The newest ${int(rowsMax)} of ${int(shown.length)}. The export has all.` : '');
		list(
			body,
			shown.length ? shown.slice(0, rowsMax).flatMap((x) => (key(x) === opened ? [x, { ...x, more: true }] : [x])) : [{ none: true }],
			(x) => (x.none ? 'none' : key(x) + (x.more ? '+' : '')),
			(x) => (x.none ? h('tr', {}, h('td', { colspan: columns.length, class: 'quiet' }, 'No matching events in this time range.')) : x.more ? detail(x) : make(x)),
			(el, x) => !x.more && !x.none && attr($('button', el), 'aria-expanded', String(key(x) === opened)),
		);
		setQuery({ q, show: kind !== 'all' && kind, range: since.value !== '24h' && since.value });
		const refused = all.filter((x) => kindOf(x) === 'refused').reduce((n, x) => n + (x.count || 1), 0);
		setText($('#finding'), `${count(all.filter((x) => kindOf(x) === 'change').length, 'change')}, ${refused ? `${int(refused)} denied` : 'nothing denied'}${read > Date.now() - times[since.value][1] * 1000 ? ` since ${timestamp(read)}. Use cordwood audit for older events` : ''}.`);
	}
	const poller = poll(
		'audit',
		() => ({ since: Date.now() - times[since.value][1] * 1000 }),
		(response) => {
			if (!response.kept) {
				poller.stop();
				$('#tools').hidden = true;
				$('#table').replaceChildren(
					placeholder('Audit logging is disabled', 'With audit.enabled each node records changes, denied requests and the console’s reads of records in the topic __audit.', cmd('cordwood audit')),
				);
				return;
			}
			all = response.deeds;
			read = response.since;
			missing.replaceChildren(...response.missing.map((x) => h('p', { class: 'wait' }, x)));
			draw();
		},
		{ every: 5, failed: errorHandler(errorBox) },
	);
}
