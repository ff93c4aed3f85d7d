// Time series with uPlot: thin lines, few grid lines, one crosshair for all plots of a page.
import { h, s, setText } from './dom.js';
import { clock, orDash } from './format.js';

const uPlot = globalThis.uPlot;
const tokens = () => {
	// canvas needs resolved colours: a probe lets the browser resolve light-dark()
	const probe = document.body.appendChild(h('i', { hidden: true }));
	const get = (name) => {
		probe.style.color = `var(${name})`;
		return getComputedStyle(probe).color;
	};
	return { get, done: () => probe.remove() };
};

/** The points without a neighbour: no line shows them. */
const isolatedPoints = (values) => values.flatMap((v, i) => (v != null && values[i - 1] == null && values[i + 1] == null ? [i] : []));

/** Round times, in seconds, to label on an axis of a width in pixels: at least two, because one alone gives no scale. */
function timeLabels(from, to, width) {
	const labelWidth = 70;
	const steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200];
	const step = steps.find((x) => (x / (to - from)) * width >= labelWidth);
	const at = [];
	for (let t = Math.ceil(from / step) * step; t <= to; t += step) at.push(t);
	return at.length > 1 ? at : [from, to];
}

/**
 * lines: [{ key, name, color: '--series-1', dash, width }]; data: () => ({ t, [key]: [] }); format writes a value.
 * latest: () => ({ [key]: value }) gives the legend the same current values as the headline; the last point may be older.
 * binary: the values are bytes, so grid lines stand at round numbers of KiB and MiB.
 * log: each grid line stands for ten times the one below, so that 2 ms and 200 ms can be read in one plot.
 * Returns { el, legend, update }. The legend has the newest values, or those under the crosshair.
 */
export function chart({ label, lines, data, latest, format, height = 200, seconds = 900, log = false, binary = false }) {
	const box = h('div', { class: 'chart', role: 'img', 'aria-label': label, style: `height:${height}px` });
	const values = lines.map(() => h('b'));
	const when = h('li', { class: 'faint' });
	const legend = h(
		'ul',
		{ class: 'legend' },
		lines.map((l, i) =>
			h(
				'li',
				{},
				s(
					'svg',
					{ width: 26, height: 8, 'aria-hidden': 'true' },
					s('line', {
						x1: 0,
						x2: 26,
						y1: 4,
						y2: 4,
						stroke: `var(${l.color})`,
						'stroke-width': l.width || 1.5,
						'stroke-dasharray': l.dash?.join(' '),
					}),
				),
				l.name,
				values[i],
			),
		),
		when,
	);
	let plot,
		hover = null;
	const arrays = () => {
		const d = data();
		return [d.t, ...lines.map((l) => d[l.key] || d.t.map(() => null))].map((a) => a.slice(-seconds));
	};
	const updateLegend = () => {
		const d = arrays();
		const now = hover === null && latest?.(),
			i = hover ?? d[0].length - 1;
		lines.forEach((l, k) => setText(values[k], orDash((now ? now[l.key] : d[k + 1][i]) ?? -1, format)));
		setText(when, hover === null ? '' : `at ${clock(d[0][i] * 1000)}`);
	};
	// Scale to p97, so that one spike does not flatten the rest. A clipped peak gets a label.
	let top = 1;
	function scale() {
		const all = arrays()
			.slice(1)
			.map((a) => a.filter((v) => v !== null).sort((x, y) => x - y));
		if (!all.some((a) => a.length)) return log ? [0.1, 10] : [0, 1]; // nothing is known
		const p97 = Math.max(...all.map((a) => a[Math.floor(a.length * 0.97)] || 0)),
			max = Math.max(...all.map((a) => a.at(-1) || 0));
		if (log) {
			top = max > p97 * 5 ? p97 * 2.4 : max * 1.4;
			return [Math.min(...all.map((a) => a[0] ?? Infinity)) * 0.7, top];
		}
		top = (max > p97 * 2.5 ? p97 * 1.5 : max) * 1.12 || 1;
		return [0, top];
	}
	const steps = (_, i, low, high) => {
		const tens = [0.1, 1, 10, 100, 1000, 10000],
			all = high / low < 40 ? tens.flatMap((x) => [x, 2 * x, 5 * x]) : tens;
		return all.filter((x) => x >= low && x <= high);
	};
	function peaks(u) {
		const [t, ...ys] = arrays();
		let at = -1,
			max = top;
		ys.forEach((a) =>
			a.forEach((v, i) => {
				if (v > max) {
					max = v;
					at = i;
				}
			}),
		);
		if (at < 0) return;
		const dpr = devicePixelRatio,
			x = u.valToPos(t[at], 'x', true),
			right = x < u.bbox.left + u.bbox.width / 2;
		u.ctx.save();
		u.ctx.font = `${12 * dpr}px ${getComputedStyle(document.body).fontFamily}`;
		u.ctx.fillStyle = u.axes[0].stroke();
		u.ctx.textBaseline = 'bottom';
		u.ctx.textAlign = right ? 'left' : 'right';
		u.ctx.fillText(`max ${format(max)}`, x + (right ? 6 : -6) * dpr, u.bbox.top - 4 * dpr);
		u.ctx.restore();
	}
	function draw() {
		plot?.destroy();
		const { get, done } = tokens();
		const grid = get('--line'),
			ink = get('--ink-3');
		const axis = {
			stroke: ink,
			font: `12px ${getComputedStyle(document.body).fontFamily}`,
			ticks: { show: false },
			grid: { stroke: grid, width: 1 },
		};
		plot = new uPlot(
			{
				width: box.clientWidth || 600,
				height,
				padding: [20, 26, 0, 0], // the label of a peak stands above the lines
				cursor: { sync: { key: 'time' }, points: { size: 6 }, drag: { x: false, y: false }, lock: true },
				legend: { show: false },
				scales: { x: { time: true }, y: { range: scale, distr: log ? 3 : 1 } },
				axes: [
					{
						...axis,
						grid: { show: false },
						size: 28,
						splits: (u, _, from, to) => timeLabels(from, to, u.bbox.width / devicePixelRatio),
						values: (_, at) => at.map((t) => clock(t * 1000).slice(0, at.some((x) => x % 60) ? 8 : 5)),
					},
					{
						...axis,
						size: binary ? 72 : 56,
						space: 44,
						...(log && { splits: steps, filter: (_, at) => at }),
						...(binary && { incrs: [1, 1024, 1024 ** 2, 1024 ** 3].flatMap((k) => [1, 2, 5, 10, 20, 50, 100, 200, 500].map((n) => n * k)) }),
						values: (_, at) => at.map((v) => (v ? format(v).replace('.0', '') : '0')),
					},
				],
				series: [
					{},
					...lines.map((l) => ({
						stroke: get(l.color),
						width: l.width || 1.5,
						dash: l.dash?.map((n) => n * devicePixelRatio),
						points: { show: false, filter: (u, i) => isolatedPoints(u.data[i]), size: 4, width: 0, fill: get(l.color) },
					})),
				],
				hooks: {
					draw: [peaks],
					setCursor: [
						(u) => {
							hover = u.cursor.idx ?? null;
							updateLegend();
						},
					],
				},
			},
			arrays(),
			box,
		);
		done();
		updateLegend();
	}
	new ResizeObserver(() =>
		plot && box.clientWidth ? plot.setSize({ width: box.clientWidth, height }) : draw(),
	).observe(box);
	addEventListener('redraw', draw);
	matchMedia('(prefers-color-scheme: dark)').addEventListener('change', draw);
	return {
		el: box,
		legend,
		update() {
			if (!plot) return;
			plot.setData(arrays());
			updateLegend();
		},
	};
}

/** A sparkline with a zero baseline. */
export function spark(width = 72, height = 20, color = 'var(--data)') {
	const path = s('path', { fill: 'none', stroke: color, 'stroke-width': 1.25, 'stroke-linejoin': 'round' });
	const el = s('svg', { width, height, viewBox: `0 0 ${width} ${height}`, 'aria-hidden': 'true' }, path);
	return {
		el,
		draw(values) {
			const max = Math.max(...values, 1e-9);
			const y = (v) => height - 2 - (v / max) * (height - 4);
			path.setAttribute(
				'd',
				values
					.map((v, i) => `${i ? 'L' : 'M'}${((i / (values.length - 1)) * width).toFixed(1)} ${y(v).toFixed(1)}`)
					.join(''),
			);
		},
	};
}
