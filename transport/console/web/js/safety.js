// The safety view: which replica holds which offsets, and the effect of node failures. The server computes the result, as for
// `cordwood topic safety --if-down`.
import { h, s, setText, attr, list, statusIcon, setStatus, cmd } from './dom.js';
import { int, short } from './format.js';
import { plainTable, row } from './table.js';
import { poll } from './source.js';

const outcomes = {
	safe: { fill: 'var(--ok-fill)', text: 'A node failure, and power loss on all nodes' },
	memory: { fill: 'url(#mem-ok)', text: 'A node failure, but not power loss on all nodes' },
	single: { fill: 'var(--risk-fill)', text: 'Nothing: this is the only replica' },
	wait: { fill: 'var(--wait-fill)', text: 'Kept, but nothing can be written until a node is back' },
	away: { fill: 'var(--bad-fill)', text: 'Unavailable: no remaining node has them' },
	lost: { fill: 'var(--bad-fill)', text: 'Lost permanently: they were in memory only' },
	open: { fill: 'var(--none-fill)', text: 'Not acknowledged yet. Producers retry them' },
	stored: { fill: 'var(--ok-fill)', text: 'The loss of all nodes: the object store has them too' },
	'only stored': { fill: 'var(--data)', text: 'The loss of all nodes, but not of the object store: only it has them' },
	'no tier': { fill: 'var(--bad-fill)', text: 'Unreadable: deleted on the nodes, and not known to be in the object store' },
};
const stateLabels = { leads: 'leader', behind: 'lagging', dead: 'failed' };
const levels = { leads: 'ok', 'in sync': 'ok', behind: 'wait' };

/** Maps an offset to a logarithmic position, so that recent records get the most space. */
const position = (p, newest) => (offset) => 1 - Math.log1p((newest - offset) / 4) / Math.log1p(Math.max(1, newest - p.start) / 4);
/** The offset up to which a replica has the leader's records. */
const copyEnd = (r) => r.excluded?.from ?? r.end;
const pct = (x) => `${(Math.max(0, Math.min(1, x)) * 100).toFixed(2)}%`;

/** Merges adjacent ranges with the same outcome, so that short-lived ones do not make the table flicker. */
function mergeRanges(ranges, high) {
	const out = [];
	for (const r of ranges) {
		const before = out.at(-1);
		if (before?.fate === r.fate) {
			before.end = r.end;
			before.nodes = before.nodes.filter((id) => r.nodes.includes(id));
		} else out.push({ ...r, key: r.fate + out.filter((x) => x.fate === r.fate).length });
	}
	if (out.at(-1)?.fate !== 'open') out.push({ from: high, end: high, nodes: [], fate: 'open', key: 'open0' });
	return out;
}

const hatch = (id, ground, ink) =>
	s(
		'pattern',
		{ id, width: 5, height: 5, patternUnits: 'userSpaceOnUse', patternTransform: 'rotate(45)' },
		s('rect', { width: 5, height: 5, fill: ground }),
		s('rect', { width: 2, height: 5, fill: ink }),
	);
/** Fill patterns for unflushed records, shared by all charts of a page. */
export const hatches = () =>
	s(
		'svg',
		{ width: 0, height: 0, style: 'position:absolute', 'aria-hidden': 'true' },
		s('defs', {}, hatch('mem', 'var(--data-soft)', 'var(--data)'), hatch('mem-ok', 'var(--ok-soft)', 'var(--ok-fill)')),
	);

export function safety(topic) {
	let partition = 0,
		down = [],
		power = false,
		level = null; // that was announced last
	const head = h('strong', {}, 'Querying replicas'),
		why = h('p');
	const summary = h('div', { class: 'answer' }, head, why);
	const change = (fn) => () => {
		fn();
		level = null;
		if (!down.length) power = false;
		poller.refresh();
	};
	const powerButton = h('button', { class: 'btn', type: 'button', 'aria-pressed': 'false', onclick: change(() => (power = !power)) }, 'With power loss');
	const reset = h('button', { class: 'btn text', type: 'button', onclick: change(() => (down = [])) }, 'Reset');
	const command = h('div');
	const lanes = h('div', { class: 'lanes' });
	const rows = h('tbody'),
		columns = ['_Colour', 'Records|num', 'Offsets|mono quiet opt', 'On nodes', 'What they survive|wrap'];
	const toggle = (id) => change(() => (down = down.includes(id) ? down.filter((x) => x !== id) : [...down, id].sort((a, b) => a - b)));
	const axis = s('svg', { height: 20, 'aria-hidden': 'true' });
	const strip = s('svg', { height: 30, role: 'img' });

	function makeLane(r) {
		const state = h('small');
		const button = h('button', { class: 'lane-node', type: 'button', onclick: toggle(r.node) }, statusIcon('ok'), h('b', {}, r.name), state);
		const bar = (props) => s('rect', { class: 'glide', y: 8, height: 28, x: 0, ...props });
		const rects = {
			base: s('rect', { y: 8, height: 28, x: 0, width: '100%', fill: 'none', stroke: 'var(--line-2)', 'stroke-dasharray': '2 3' }),
			disk: bar({ fill: 'var(--data)' }),
			mem: bar({ fill: 'url(#mem)' }),
			high: bar({ y: 0, height: 44, width: 2, fill: 'var(--ink)' }),
		};
		const note = h('div', { class: 'lane-note' }, h('b'), h('span'));
		return Object.assign(h('div', { class: 'lane' }, button, s('svg', { height: 44, 'aria-hidden': 'true' }, Object.values(rects)), note), {
			parts: { button, state, rects, note },
		});
	}

	/** Announces the result to screen readers only after a click or a change of level. */
	function announce(now, title, text) {
		attr(summary, 'aria-live', now === level ? 'off' : 'polite');
		level = now;
		summary.className = `answer ${now}`;
		setText(head, title);
		setText(why, text);
	}

	function draw(p) {
		const newest = Math.max(p.high, ...p.copies.map(copyEnd), 0),
			at = position(p, newest);
		announce(p.level, p.title, p.text);
		attr(powerButton, 'aria-pressed', String(power));
		powerButton.hidden = reset.hidden = !down.length;
		if (command.dataset.line !== p.command) {
			command.dataset.line = p.command;
			command.replaceChildren(cmd(p.command));
		}
		list(
			lanes,
			[{ name: 'axis' }, ...p.copies, { name: 'strip' }],
			(r) => r.name,
			(r) => {
				if (r.name === 'axis') return h('div', { class: 'lane' }, h('div', { class: 'lane-head' }, 'Simulate failure'), axis);
				if (r.name === 'strip') return h('div', { class: 'lane' }, h('div', { class: 'lane-head' }, 'What they survive'), strip);
				return makeLane(r);
			},
			(el, r) => {
				if (!el.parts) return;
				const { button, state, rects, note } = el.parts;
				const dies = down.includes(r.node),
					isDown = r.state === 'down';
				attr(button, 'aria-pressed', String(dies));
				button.disabled = isDown;
				setStatus(button.firstChild, (!r.excluded && levels[r.state]) || 'bad');
				setText(state, (!dies && r.excluded?.state) || stateLabels[r.state] || r.state);
				const start = r.start ?? 0,
					end = Math.max(start, dies && power ? Math.min(copyEnd(r), r.flushed) : copyEnd(r)),
					flushed = Math.max(start, Math.min(r.flushed, end)),
					left = Math.max(0, at(start));
				rects.disk.style.x = pct(left);
				rects.disk.style.width = pct(at(flushed) - left);
				rects.mem.style.x = pct(at(flushed));
				rects.mem.style.width = pct(at(end) - at(flushed));
				rects.high.style.x = `calc(${pct(at(Math.max(0, p.high)))} - 1px)`;
				rects.disk.style.opacity = rects.mem.style.opacity = dies || isDown ? 0.28 : 1;
				setText(note.firstChild, r.end < 0 ? 'no response' : int(r.end));
				const behind = newest - copyEnd(r);
				setText(note.lastChild, r.end < 0 ? '' : behind > 0 ? `${short(behind)} behind` : 'newest');
			},
		);
		const ticks = [1e7, 1e6, 1e5, 1e4, 1e3, 100].filter((d) => d < (newest - p.start) * 0.5);
		const narrow = lanes.clientWidth < 620;
		axis.replaceChildren(
			s('text', { x: 0, y: 12 }, 'first'),
			...ticks
				.filter((_, i) => !narrow || i % 2)
				.map((d) => s('text', { x: pct(at(newest - d)), y: 12, 'text-anchor': 'middle' }, narrow ? short(d) : int(d))),
			s('text', { x: '100%', y: 12, 'text-anchor': 'end' }, 'newest'),
		);
		const shown = mergeRanges(p.ranges, Math.max(0, p.high));
		list(
			strip,
			shown,
			(r) => r.key,
			() => s('rect', { class: 'glide', y: 6, height: 18 }),
			(el, r) => {
				el.style.x = pct(at(r.from));
				el.style.width = r.end > r.from ? `calc(${pct(at(r.end) - at(r.from))} - 1px)` : '0';
				el.setAttribute('fill', outcomes[r.fate].fill);
			},
		);
		attr(strip, 'aria-label', `${p.title}. The table below has the ranges.`);
		list(
			rows,
			shown.slice().reverse(),
			(r) => r.key,
			(r) =>
				row(columns, [
					s('svg', { class: 'swatch', width: 18, height: 10, 'aria-hidden': 'true' }, s('rect', { width: 18, height: 10, fill: outcomes[r.fate].fill })),
					null,
					null,
					null,
					outcomes[r.fate].text,
				]),
			(el, r) => {
				const td = el.children;
				setText(td[1], int(r.end - r.from));
				setText(td[2], r.end > r.from ? `${int(r.from)} – ${int(r.end - 1)}` : '–');
				setText(td[3], r.nodes.join(' ') || 'none');
			},
		);
	}

	const legend = (props, name) => h('li', {}, s('svg', { class: 'swatch' }, s('rect', { height: 10, ...props })), name);
	const diagram = h(
		'div',
		{ class: 'safety' },
		hatches(),
		summary,
		lanes,
		h(
			'ul',
			{ class: 'key' },
			legend({ width: 18, fill: 'var(--data)' }, 'on disk'),
			legend({ width: 18, fill: 'url(#mem)' }, 'in memory only'),
			legend({ x: 8, width: 2, fill: 'var(--ink)' }, 'high watermark: acknowledged up to here'),
			h('li', { class: 'faint' }, 'Logarithmic scale: records before the log end'),
		),
		h('div', { class: 'tools' }, powerButton, reset, h('div', { class: 'end' }, command)),
		plainTable('Records by what they survive', columns, rows),
	);
	const key = () => `topics/${encodeURIComponent(topic)}/safety`;
	const poller = poll(key, () => ({ partition, down: down.join(','), power: power || null }), draw, {
		failed: (e) => e && announce('none', 'Unavailable', e.message),
	});
	return {
		el: diagram,
		stop: poller.stop,
		show(n) {
			if (n !== partition)
				for (const x of [lanes, strip]) {
					x.replaceChildren();
					delete x.__byKey;
				}
			partition = n;
			down = [];
			power = false;
			level = null;
			poller.refresh();
		},
	};
}
