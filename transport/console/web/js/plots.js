// The cluster's latency and throughput charts. History is loaded once, then extended with each event.
import { $, h, setText, segmented, setQuery } from './dom.js';
import { bytes, ms } from './format.js';
import { chart } from './chart.js';
import { cluster, requestWithRetry, subscribe } from './source.js';

/** The time range of all plots. It is stored in the URL. */
let range = new URLSearchParams(location.search).get('range') === '24h' ? '24h' : '15m';

/** The metric history: see Past in openapi.json. Grows with each event. */
export const metrics = { t: [] };
const series = ['written', 'in', 'out', 'leader', 'quorum', 'isr', 'longestLeader', 'longestQuorum', 'longestIsr'];
let loading = null;

/** Loads the history once for all plots of a page, and again when the range changes. */
export function loadHistory(again = false) {
	if (!loading || again) {
		const wanted = range;
		loading = requestWithRetry('past', { range }).then((response) => wanted === range && Object.assign(metrics, trim(response)), () => {}); // not authorized
	}
	return loading;
}
let reloadedAt = Date.now();
function reload() {
	if (Date.now() - reloadedAt < 10_000) return;
	reloadedAt = Date.now();
	loadHistory(true);
}

/** Drops leading points without data, so that a new cluster fills the chart. */
function trim(response) {
	const first = response.written.findIndex((x) => x !== null);
	const from = Math.min(first < 0 ? response.t.length : first, response.t.length - 60);
	const cut = (x) => (Array.isArray(x) ? x.slice(Math.max(0, from)) : Object.fromEntries(Object.entries(x).map(([k, v]) => [k, cut(v)])));
	return cut(response);
}

subscribe((c) => {
	const last = metrics.t.at(-1);
	if (!last || document.hidden) return;
	const t = Math.round(c.at / 1000) - 2; // samples from other nodes arrive with a delay
	if (range === '24h') return t - last > 90 && reload();
	if (t - last > 30) return reload(); // the tab was hidden, or the machine slept
	if (t <= last) return;
	const f = c.figures;
	const orNull = (v) => (v < 0 ? null : v);
	metrics.t.push(t);
	for (const k of series) metrics[k].push(orNull(f[k]));
	for (const [name, line] of Object.entries(metrics.disks)) line.push(orNull(c.nodes.find((n) => n.name === name)?.disk ?? -1));
	const lines = [metrics.t, ...series.map((k) => metrics[k]), ...Object.values(metrics.disks)];
	if (metrics.t.length > 900) for (const l of lines) l.shift();
});

const ranges = () =>
	segmented(
		'Time range of the plots',
		[
			['15m', '15 min'],
			['24h', '24 h'],
		],
		() => range,
		async (id) => {
			range = id;
			setQuery({ range: id === '24h' && id });
			await loadHistory(true);
			dispatchEvent(new Event('redraw'));
		},
	);

/** The series differ in dash pattern as well as hue, because quorum and isr often overlap. */
const chartByRule = (label, { quorum, isr, leader }) =>
	chart({
		label,
		data: () => metrics,
		latest: () => cluster?.figures,
		format: ms,
		log: true,
		seconds: 1440,
		lines: [
			{ key: quorum, name: 'quorum', color: '--series-1', width: 2 },
			{ key: isr, name: 'isr', color: '--series-2', width: 2, dash: [6, 4] },
			{ key: leader, name: 'leader only', color: '--series-3', width: 1 },
		],
	});

const latencyChart = () => chartByRule('p99 latency of batches by commit rule', { quorum: 'quorum', isr: 'isr', leader: 'leader' });

/** Unlike a percentile of batches, this shows a stall while it lasts and at any rate of writes. */
export const longestWaitChart = () =>
	chartByRule('Longest wait by commit rule', { quorum: 'longestQuorum', isr: 'longestIsr', leader: 'longestLeader' });

export async function plots(latency, traffic) {
	latency.firstChild.className = traffic.firstChild.className = 'finding';
	$('h2', traffic).replaceWith(h('div', { class: 'finding-row' }, h('h2', {}, 'Throughput'), ranges()));
	setText($('h2', latency), 'p99 commit latency of batches');
	await loadHistory();
	if (!metrics.t.length) return;
	const latencyPlot = latencyChart();
	const throughputPlot = chart({
		label: 'Bytes produced and consumed per second',
		latest: () => cluster?.figures,
		data: () => metrics,
		format: (x) => `${bytes(x)}/s`,
		binary: true,
		seconds: 1440,
		lines: [
			{ key: 'in', name: 'produced', color: '--series-1', width: 2 },
			{ key: 'out', name: 'consumed', color: '--series-3' },
		],
	});
	latency.firstChild.append(latencyPlot.legend);
	latency.append(latencyPlot.el);
	traffic.firstChild.append(throughputPlot.legend);
	traffic.append(throughputPlot.el);
	subscribe(() => {
		latencyPlot.update();
		throughputPlot.update();
	});
}
