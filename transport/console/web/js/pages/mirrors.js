import { $, h, list, statusIcon, setText, placeholder, cmd, errorHandler } from '../dom.js';
import { int, span, count, orDash } from '../format.js';
import { plainTable, row } from '../table.js';
import { poll } from '../source.js';

/**
 * See MirrorSummary and MirrorTopicSummary in openapi.json.
 * @typedef {{name: string, state: string, partitions: number, initialPartitions: number, stoppedPartitions: number, lagOffsets: number,
 *   lagSeconds: number, strandedOffsets: number}} Lag
 * @typedef {Lag & {source: string}} Topic
 * @typedef {Lag & {sourceCluster: string, secondsLeft: number, reportAgeSeconds: number, offsetsAgeSeconds: number, copierSilent: boolean,
 *   offsetsHeldBy?: string, problems: string[], topics: Topic[],
 *   stops: {topic: string, partition: number, reason: string, detail: string, fix: string}[]}} Mirror
 */

/** The level and the text of each state, the most urgent first. */
const states = {
	'copier-silent': ['risk', 'Copier silent'],
	stopped: ['risk', 'Stopped'],
	behind: ['wait', 'Behind'],
	'initial-copy': ['none', 'Initial copy'],
	'not-started': ['none', 'Not started'],
	'no-topics': ['none', 'No topics'],
	'in-sync': ['ok', 'In sync'],
	promoted: ['none', 'Promoted'],
};
const topicsShown = 200,
	stopsShown = 20;
const columns = ['Topic|wrap', 'Source topic|quiet wrap opt', 'State', 'Lag|num', 'Behind|num', 'Caught up|num opt', 'Stranded|num opt'];

/** @param {Lag} x */
const stateOf = (x) => states[x.state] || ['none', x.state];
/** @param {Lag} x */
const urgency = (x) => Object.keys(states).indexOf(x.state);
/** A time would understate the lag while a partition has never caught up. @param {Lag} x */
const behind = (x) => orDash(x.initialPartitions ? -1 : x.lagSeconds, span);

export function mirrors() {
	const showError = errorHandler($('#error'));
	poll(
		'mirrors',
		{},
		({ mirrors: all }) => {
			setText($('#finding'), all.length ? 'Lag is in offsets, as of the copier’s last report.' : '');
			list($('#mirrors'), all.length ? all : [null], (m) => m?.name ?? '', section, (el, m) => m && update(el, m));
		},
		{
			every: 2,
			failed: (e) => {
				showError(e);
				$('#error').hidden = !e;
				$('#mirrors').hidden = Boolean(e); // an old lag would mislead
			},
		},
	);
}

/** @param {Mirror | null} m */
function section(m) {
	if (!m) return placeholder('No mirrors', 'A mirror copies topics from Kafka or Cordwood at the same offsets.', cmd('cordwood mirror create --help'));
	return h(
		'section',
		{ class: 'section mirror' },
		h('header', {}, h('h2')),
		h('dl', { class: 'facts' }),
		h('ul'),
		plainTable(`Topics of ${m.name}`, columns, h('tbody')),
	);
}

/** @param {HTMLElement} el @param {Mirror} m */
function update(el, m) {
	const [level, state] = stateOf(m);
	list($('h2', el), [m], () => state, () => h('span', {}, statusIcon(level), ` ${m.name}: ${state.toLowerCase()}`));
	const facts = [
		['Source cluster', m.sourceCluster],
		m.partitions > 0 && ['Lag', count(m.lagOffsets, 'offset') + (m.secondsLeft ? `, about ${span(m.secondsLeft)} left` : '')],
		m.partitions > 0 && ['Behind', behind(m)],
		m.partitions > 0 && ['Group offsets', m.offsetsAgeSeconds < 0 ? 'not copied yet' : `from ${span(m.offsetsAgeSeconds)} ago`],
		['Last report', m.state === 'not-started' ? 'never' : `${span(m.reportAgeSeconds)} ago`],
	].filter(Boolean);
	const cells = facts.flatMap(([name, value]) => [['dt', name, name], ['dd', name, value]]);
	list($('dl', el), cells, ([tag, name]) => tag + name, ([tag]) => h(tag), (cell, [, , text]) => setText(cell, text));
	list($('ul', el), notes(m), String, (text) => h('li', {}, statusIcon('wait'), ' ', text));

	const topics = m.topics.toSorted((a, b) => urgency(a) - urgency(b)).slice(0, topicsShown);
	$('.scroll-x', el).hidden = !topics.length;
	list($('tbody', el), topics, (t) => `${t.name} ${t.state}`, topicRow, ({ children }, t) => {
		const figures = t.partitions
			? [int(t.lagOffsets), behind(t), `${t.partitions - t.initialPartitions} of ${t.partitions}`, '–']
			: ['–', '–', '–', int(t.strandedOffsets)];
		figures.forEach((text, i) => setText(children[3 + i], text));
	});
}

/** @param {Topic} t */
function topicRow(t) {
	const [level, state] = stateOf(t);
	return row(columns, [h('a', { href: `topic.html?name=${encodeURIComponent(t.name)}` }, t.name), t.source, [statusIcon(level), ' ', state]]);
}

/** @param {Mirror} m @returns {string[]} what needs attention */
const notes = (m) =>
	[
		(m.copierSilent || m.state === 'not-started') && `No copier is reporting: start one with cordwood mirror run ${m.name}`,
		...m.stops.slice(0, stopsShown).map((s) => `${s.topic}/${s.partition} has stopped (${s.reason}): ${s.detail} → ${s.fix}`),
		m.offsetsHeldBy && `Newer group offsets wait for ${m.offsetsHeldBy}`,
		...m.problems.map((x) => `Problem: ${x}`),
		m.strandedOffsets > 0 && `The source has received ${count(m.strandedOffsets, 'offset')} since promotion: move its producers to this cluster`,
		(m.stops.length > stopsShown || m.topics.length > topicsShown) && `This page is shortened. See cordwood mirror status ${m.name} -o wide`,
	].filter(Boolean);
