import { $, h, s, list, statusIcon, setStatus, setText, attr, segmented } from '../dom.js';
import { int, ms, clock, and } from '../format.js';
import { request } from '../source.js';

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
// For each fault: the labels that inject and repair it, then the same two commands at the prompt of cordwood demo.
const faults = {
	killed: ['Kill', 'Start', 'kill', 'start'],
	paused: ['Pause', 'Resume', 'pause', 'resume'],
	cut: ['Isolate', 'Reconnect', 'cut', 'connect'],
	slow: ['Delay', 'End delay', 'slow', 'faster'],
	full: ['Fill disk', 'Free disk', 'fill', 'empty'],
};
const stateLabels = { runs: 'follower', killed: 'killed', paused: 'paused', cut: 'isolated', slow: 'slow', full: 'disk full' };
const serves = (n) => n.is === 'runs' || n.is === 'slow' || n.is === 'full';
const samplesPerSecond = 4; // samples per second in the timeline

export async function lab() {
	const log = $('#log');
	let state;
	try {
		state = await request('lab');
	} catch {
		setText($('.page-head p'), 'The lab is only available in cordwood demo.');
		return;
	}
	const problem = h('p', { class: 'bad', role: 'alert' });
	const send = async (body) => {
		setText(problem, '');
		try {
			show(await request('lab', {}, { method: 'POST', body }));
		} catch (e) {
			setText(problem, e.message);
		}
	};
	const rule = segmented(
		'Commit rule',
		['quorum', 'isr'].map((x) => [x, x]),
		() => state.rule,
		(id) => send({ rule: id }),
	);
	$('#rule').append(h('span', { class: 'quiet small', style: 'margin-right:8px' }, 'Commit rule'), rule);
	const parts = [verifier(), flow(state, send, problem), timeline(state)];
	function show(now) {
		state = now;
		rule.show();
		for (const part of parts) part(now);
		list(
			log,
			now.events.length ? now.events : [{ at: 0, text: 'No events yet. Try killing the leader.' }],
			(e) => e.at + e.text,
			(e) =>
				e.at
					? h('li', {}, h('time', {}, clock(e.at)), statusIcon(e.level), h('span', {}, e.text))
					: h('li', { class: 'quiet', style: 'display:block' }, e.text),
		);
	}
	show(state);

	for (;;) {
		await new Promise((done) => setTimeout(done, document.hidden ? 2000 : 1000 / samplesPerSecond));
		await request('lab').then(show, () => setText(problem, 'cordwood demo is not responding. Is it still running?'));
	}
}

function verifier() {
	const cells = ['Acknowledged', 'Read back', 'Lost', 'Longest wait', 'Ack latency'].map((name) => {
		const dd = h('dd');
		$('#verify').append(h('div', {}, h('dt', {}, name), dd));
		return dd;
	});
	return (now) => {
		setText(cells[0], int(now.acked));
		setText(cells[1], int(now.found));
		setText(cells[2], int(now.lost));
		cells[2].className = now.lost ? 'bad' : 'ok';
		setText(cells[3], now.longest ? ms(now.longest * 1000) : '–');
		setText(cells[4], now.waits ? `waits ${now.waits.toFixed(1)} s` : ms(now.millis));
		cells[4].className = now.waits ? 'wait' : '';
	};
}

/** Records go from the producer to the leader, then to the followers. */
function flow(first, send, problem) {
	const svg = s('svg', {
		class: 'flow',
		role: 'img',
		'aria-label': 'The producer sends records to the leader, and the followers fetch them from it',
	});
	const lines = s('g', { fill: 'none', stroke: 'var(--line-2)', 'stroke-width': 1.5 }),
		dots = s('g', { fill: 'var(--accent)' });
	const writer = s('text', { 'text-anchor': 'middle', y: 14 });
	svg.append(lines, dots, writer);
	const cards = first.nodes.map((n, i) => {
		const role = h('span'),
			facts = h('p', { class: 'facts' });
		const buttons = Object.entries(faults).map(([what, word]) =>
			h('button', {
				class: 'btn',
				type: 'button',
				title: `${word[2]} ${n.id}`,
				onclick: () => {
					const is = now.nodes[i].is;
					hint.replaceChildren('Equivalent at the prompt of cordwood demo: ', h('code', {}, `${word[is === what ? 3 : 2]} ${n.id}`));
					send({ node: n.id, make: is === what ? 'runs' : what });
				},
			}),
		);
		const onclick = () => {
			hint.replaceChildren('Equivalent at the prompt of cordwood demo: ', h('code', {}, `corrupt ${n.id}`));
			send({ node: n.id, corrupt: true });
		};
		const corrupt = h('button', { class: 'btn', type: 'button', style: 'grid-column:1/-1', title: `corrupt ${n.id}`, onclick }, 'Corrupt a record');
		return {
			el: h('section', { class: 'lab-node', 'aria-label': n.name }, h('header', {}, statusIcon('ok'), h('b', {}, n.name), role), facts, h('div', { class: 'acts' }, buttons, corrupt)),
			role,
			facts,
			buttons,
			corrupt,
		};
	});
	const hint = h('p', { class: 'quiet small', style: 'margin-top:var(--s3)' }, 'Each button has a command at the prompt of cordwood demo.');
	$('#stage').append(
		svg,
		h(
			'div',
			{ class: 'lab-nodes' },
			cards.map((c) => c.el),
		),
		hint,
		problem,
	);

	let paths = [],
		shape = '',
		now = first;
	const particles = [];
	const dot = (r) => dots.appendChild(s('circle', { r, cy: -999 })); // hidden until positioned
	function route() {
		const w = svg.clientWidth,
			x = cards.map((c) => c.el.offsetLeft - $('#stage').offsetLeft + c.el.offsetWidth / 2);
		const lead = Math.max(0, now.nodes.findIndex((n) => n.name === now.leader)),
			flows = !now.waits;
		const next = `${w}${now.leader}${now.nodes.map((n) => n.is)}${flows}`;
		if (next === shape) return;
		shape = next;
		attr(writer, 'x', w / 2);
		const to = [{ d: `M${w / 2} 24 C ${w / 2} 70, ${x[lead]} 50, ${x[lead]} 126`, on: flows, first: true }];
		now.nodes.forEach((n, i) => {
			if (i === lead) return;
			const side = i < lead ? -1 : 1,
				a = x[lead] + side * 18,
				high = Math.abs(i - lead) > 1 ? 54 : 82;
			to.push({
				d: `M${a} 126 C ${a + side * 10} ${high}, ${x[i] - side * 10} ${high}, ${x[i]} 126`,
				on: flows && serves(n),
				slow: n.is === 'slow',
				isDown: !serves(n),
			});
		});
		lines.replaceChildren(...to.map((p) => s('path', { d: p.d, 'stroke-dasharray': p.on ? null : '2 5', opacity: p.isDown ? 0.5 : 1 })));
		paths = to.map((p, i) => ({ ...p, el: lines.children[i], length: lines.children[i].getTotalLength() }));
	}
	let before = 0,
		due = 0;
	function move(t) {
		requestAnimationFrame(move);
		const dt = Math.min(50, t - before);
		before = t;
		if (reducedMotion.matches || document.hidden) return;
		due -= dt;
		if (due <= 0) {
			due = 130;
			const head = paths.find((p) => p.first);
			if (head?.on) particles.push({ path: head, at: 0, el: dot(3) });
		}
		for (const p of particles.slice()) {
			p.at += dt / (p.path.slow ? 2600 : 800);
			const alive = paths.includes(p.path);
			if (p.at >= 1 || !alive) {
				if (p.at >= 1 && p.path.first) for (const q of paths) if (!q.first && q.on) particles.push({ path: q, at: 0, el: dot(2.5) });
				p.el.remove();
				particles.splice(particles.indexOf(p), 1);
				continue;
			}
			const c = p.path.el.getPointAtLength(p.at * p.path.length);
			p.el.setAttribute('cx', c.x.toFixed(1));
			p.el.setAttribute('cy', c.y.toFixed(1));
		}
	}
	requestAnimationFrame(move);

	return (state) => {
		now = state;
		now.nodes.forEach((n, i) => {
			const c = cards[i],
				leads = n.name === now.leader && serves(n);
			c.el.className = `lab-node ${leads ? 'leads' : ''} ${serves(n) ? '' : 'out'}`;
			setStatus($('.mark', c.el), n.is === 'runs' ? (n.inSync ? 'ok' : 'wait') : serves(n) ? 'wait' : 'bad');
			setText(c.role, leads ? (n.is === 'runs' ? 'leader' : `leader, ${stateLabels[n.is]}`) : n.is === 'runs' && !n.inSync ? 'catching up' : stateLabels[n.is]);
			setText(c.facts, serves(n) ? (n.inSync ? 'in sync' : 'lagging') : n.inSync ? 'still in the ISR' : 'not in the ISR');
			c.corrupt.disabled = now.nodes.some((x) => x.is !== 'runs' || !x.inSync);
			c.buttons.forEach((b, k) => {
				const what = Object.keys(faults)[k];
				setText(b, faults[what][n.is === what ? 1 : 0]);
				b.classList.toggle('on', n.is === what);
				b.disabled = (n.is !== 'runs' && n.is !== what) || (!now.edges && (what === 'cut' || what === 'slow'));
			});
		});
		setText(writer, now.waits ? `producer waits ${now.waits.toFixed(1)} s` : 'producer, acks=all');
		route();
	};
}

/** One minute: acknowledgements on top, then one lane per node. A gap is a time without acknowledgements. */
function timeline(first) {
	const w = 60 * samplesPerSecond;
	const rate = s('path', { fill: 'var(--data-soft)' }),
		edge = s('path', { fill: 'none', stroke: 'var(--data)', 'stroke-width': 1.25, 'vector-effect': 'non-scaling-stroke' });
	const plot = (height, ...children) =>
		s('svg', { viewBox: `0 0 ${w} ${height}`, height, preserveAspectRatio: 'none', style: 'width:100%', 'aria-hidden': 'true' }, children);
	const lanes = first.nodes.map(() => s('g'));
	const row = (name, svg) => [h('span', { class: 'small quiet' }, name), svg];
	const summary = h('p', { class: 'sr' }),
		gaps = h('div', { class: 'gaps' });
	$('#past').append(
		h(
			'div',
			{ style: 'display:grid;grid-template-columns:84px minmax(0,1fr);gap:var(--s2) var(--s3);align-items:center' },
			h('span'),
			gaps,
			row('records/s', plot(64, rate, edge)),
			lanes.map((g, i) => row(first.nodes[i].name, plot(16, g))),
			h('span'),
			h('div', { class: 'small faint', style: 'display:flex;justify-content:space-between' }, h('span', {}, '1 minute ago'), h('span', {}, 'now')),
		),
		h(
			'ul',
			{ class: 'key', style: 'margin:var(--s3) 0 0 96px' },
			[
				['var(--data)', 'leader'],
				['var(--data-soft)', 'follower'],
				['var(--wait-fill)', 'slow, or its disk is full'],
				['var(--bad-fill)', 'down'],
			].map(([fill, text]) => h('li', {}, s('svg', { class: 'swatch' }, s('rect', { width: 18, height: 10, fill })), text)),
		),
		summary,
	);
	return (now) => {
		const from = w - now.past.length;
		const top = Math.max(300, ...now.past.map((p) => p.rate));
		const line = now.past.map((p, i) => `L${from + (i * w) / (w - 1)} ${(62 - (p.rate / top) * 60).toFixed(1)}`).join('');
		rate.setAttribute('d', `M${from} 64${line}L${w} 64Z`);
		edge.setAttribute('d', line ? `M${line.slice(1)}` : '');
		const idle = [];
		now.past.forEach((p, i) => {
			if (p.rate) return;
			if (idle.at(-1)?.end === i) idle.at(-1).end++;
			else idle.push({ at: i, end: i + 1 });
		});
		list(
			gaps,
			idle.filter((x) => x.end - x.at > 1),
			(x) => idle.indexOf(x),
			() => h('span'),
			(el, x) => {
				el.style.left = `${Math.min(94, Math.max(6, ((from + (x.at + x.end) / 2) / w) * 100))}%`;
				setText(el, `${((x.end - x.at) / samplesPerSecond).toFixed(1)} s`);
			},
		);
		lanes.forEach((g, k) => {
			const runs = [];
			now.past.forEach((p, i) => {
				const is = p.is[k],
					what = is === 'runs' ? (p.leader === now.nodes[k].name ? 'data' : 'data-soft') : is === 'slow' || is === 'full' ? 'wait-fill' : 'bad-fill';
				if (runs.at(-1)?.what === what) runs.at(-1).n++;
				else runs.push({ what, at: from + i, n: 1 });
			});
			g.replaceChildren(
				...runs.map((r) =>
					s('rect', { x: r.at, y: r.what === 'bad-fill' ? 6 : 1, width: r.n, height: r.what === 'bad-fill' ? 4 : 14, fill: `var(--${r.what})` }),
				),
			);
		});
		const away = now.nodes.filter((n) => n.is !== 'runs').map((n) => n.name);
		setText(summary, away.length ? `${and(away)} faulty` : 'All nodes are running');
	};
}
