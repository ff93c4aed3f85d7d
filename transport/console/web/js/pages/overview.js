import { $, h, list, statusIcon, setStatus, setText, cmd, errorHandler } from '../dom.js';
import { short, int, ms, bytes, span, timestamp, orDash, lagOf } from '../format.js';
import { plainTable, row } from '../table.js';
import { poll, subscribe } from '../source.js';
import { plots } from '../plots.js';

export function overview() {
	subscribe(verdict);
	figures();
	plots($('#latency'), $('#traffic'));
	nodes();
	laggingGroups();
	subscribe((c) =>
		list(
			$('#events'),
			c.events.length ? c.events.slice(0, 7) : [{ none: true }],
			(e) => (e.none ? 'none' : e.at + e.text),
			(e) =>
				e.none
					? h('li', { class: 'quiet', style: 'display:block' }, 'No events since this node started.')
					: h('li', {}, h('time', {}, timestamp(e.at)), statusIcon(e.level), h('span', {}, e.text)),
		),
	);
}

/** The health summary: problem, risk and next step. A healthy cluster gets one line. */
function verdict(c) {
	const v = c.health,
		box = $('#verdict'),
		summary = JSON.stringify([v.headline, v.means, v.atRisk, v.careful]);
	const since = v.reasons[0]?.since;
	if (box.dataset.says === summary) {
		if (since) setText($('#since'), ` For ${span(since / 1000)}.`);
		return;
	}
	box.dataset.says = summary;
	if (!v.reasons.length) {
		box.replaceChildren(h('h1', {}, statusIcon('ok'), v.headline), h('p', { class: 'quiet' }, v.means));
		return;
	}
	const part = (level, title, ...rest) => h('div', { class: level }, h('dt', {}, title), rest);
	const step = v.reasons[0].steps[0];
	box.replaceChildren(
		h('h1', {}, statusIcon(v.level), v.headline),
		h(
			'dl',
			{},
			part(v.level, 'What is wrong', h('dd', {}, v.means, h('span', { id: 'since', 'aria-live': 'off' }, since ? ` For ${span(since / 1000)}.` : ''))),
			part(c.figures.single ? 'risk' : 'wait', 'What is at risk', h('dd', {}, h('strong', {}, v.atRisk))),
			part(
				'do',
				'What to do now',
				h('dd', {}, h('strong', {}, step.text), ' ', h('a', { href: 'health.html' }, 'Step by step')),
				step.command && h('dd', {}, cmd(step.command)),
				v.careful && h('dd', {}, h('strong', {}, v.careful)),
			),
		),
	);
}

function figures() {
	const items = [
		['Produced', (f) => [orDash(f.in, bytes), `/s, ${short(f.written)}\u00a0rec/s`]],
		['Consumed', (f) => [orDash(f.out, bytes), '/s']],
		['Commit latency', (f) => [orDash(f.acked, ms), `p99, ${f.ackedRule}`, 'no writes']],
		['ISR shrunk to one', (f) => [int(f.single), 'partitions'], (f) => f.single && 'risk'],
		['Under-replicated', (f) => [short(f.fewer), `of ${short(f.partitions)}`]],
		['Offline', (f) => [int(f.offline), 'partitions'], (f) => f.offline && 'bad'],
	].map(([name, value, level]) => {
		const big = h('span'),
			unit = h('small');
		$('#figures').append(h('div', {}, h('dt', {}, name), h('dd', {}, big, ' ', unit)));
		return { value, level, big, unit };
	});
	subscribe(({ figures: f }) => {
		for (const i of items) {
			const [v, unit, without = ''] = i.value(f);
			setText(i.big, v);
			setText(i.unit, v === '–' ? without : unit);
			i.big.className = i.level?.(f) || '';
		}
	});
}

function nodes() {
	const body = h('tbody');
	const columns = ['Node', 'State', 'Leaders|num', 'Produced|num opt', 'Disk write|num', 'Disk free|num opt', 'Uptime|num opt'];
	$('#nodes').append(plainTable('Nodes', columns, body));
	subscribe((c) =>
		list(
			body,
			c.nodes,
			(n) => n.id,
			(n) => row(columns, [h('a', { class: 'rowlink', href: `node.html?id=${n.id}` }, n.name), [statusIcon(n.level), ' ', h('span')]]),
			(el, n) => {
				const td = el.children;
				setStatus(td[1].firstChild, n.level);
				setText(td[1].lastChild, n.down ? `down for ${span(n.down / 1000)}` : n.state);
				setText(td[2], n.down ? '–' : int(n.leads));
				setText(td[3], orDash(n.written, (x) => `${bytes(x)}/s`));
				setText(td[4], orDash(n.disk, ms));
				td[4].className = `num ${n.disk > 100 ? 'wait' : ''}`;
				setText(td[5], orDash(n.free, bytes));
				setText(td[6], orDash(n.up, (x) => span(x / 1000)));
			},
		),
	);
}

/** Lagging groups, worst first. */
function laggingGroups() {
	const box = h('div'),
		errorBox = h('div'),
		body = h('tbody'),
		columns = ['Group', 'State|wrap', 'Lag|num'],
		table = plainTable('Lagging groups', columns, body),
		omitted = h('p', { class: 'quiet small' }),
		quiet = h('p', { class: 'quiet' });
	$('#groups').append(errorBox, box, omitted);
	poll(
		'groups',
		{},
		({ groups, more, missing }) => {
			const slow = groups.filter((g) => g.level !== 'ok');
			const rowsMax = 8;
			setText(omitted, slow.length > rowsMax ? `And ${int(slow.length - rowsMax)} more.` : '');
			setText(quiet, more || missing.length ? 'None, but the list is incomplete.' : groups.length ? 'None.' : 'There are no groups.');
			const show = slow.length ? table : quiet;
			if (box.firstChild !== show) box.replaceChildren(show);
			list(
				body,
				slow.slice(0, rowsMax),
				(g) => g.name,
				(g) =>
					row(columns, [
						h('a', { class: 'rowlink', href: `groups.html?name=${encodeURIComponent(g.name)}` }, g.name),
						[statusIcon(g.level), ' ', h('span')],
					]),
				(el, g) => {
					setStatus(el.children[1].firstChild, g.level);
					setText(el.children[1].lastChild, g.says);
					setText(el.children[2], lagOf(g));
				},
			);
		},
		{ every: 5, failed: errorHandler(errorBox) },
	);
}
