// The commit latency of one topic under each commit rule, as a steady producer experiences it.
import { h, list, segmented, setText } from './dom.js';
import { and, count, ms } from './format.js';
import { plainTable, row } from './table.js';

export const ruleNames = { leader: 'leader only', quorum: 'quorum', isr: 'isr' };
const waitsFor = { leader: 'The leader', quorum: 'A majority of replicas', isr: 'All in-sync replicas' };
const periods = [
	['recent', 'Last minute'],
	['sinceStart', 'Since start'],
];
/** The age in milliseconds from which a pending batch is reported. */
const longWait = 500;

const seconds = (s) => ms(s * 1000);

/** Returns [replica, seconds], or undefined if there is none. */
const largestShare = (shares) => Object.entries(shares).sort((a, b) => b[1] - a[1])[0];

function stalled(rule) {
	const top = largestShare(rule.stalledBySeconds);
	return rule.stalledSeconds ? `${seconds(rule.stalledSeconds)}${top ? ` (n${top[0]})` : ''}` : 'never';
}

function mostAwaited(rule) {
	const top = largestShare(rule.waitedForSeconds);
	return top ? `n${top[0]}: ${seconds(top[1])}` : '–';
}

/** The cells from p50 to Measured. */
function figures(rule) {
	if (!rule.measuredSeconds) return Array(6).fill('–');
	return [ms(rule.p50Millis), ms(rule.p99Millis), ms(rule.maxMillis), stalled(rule), mostAwaited(rule), seconds(rule.measuredSeconds)];
}

function headlineOf(period, periodId) {
	if (!period) return 'Commit latency is unknown';
	const measured = period.rules.filter((r) => r.rule !== 'leader' && r.measuredSeconds).map((r) => `${r.rule} ${ms(r.p99Millis)}`);
	if (measured.length) return `p99 commit latency: ${measured.join(', ')}`;
	return periodId === 'recent' ? 'No commits in the last minute' : 'No commits since the nodes started';
}

function notesOf(period, { unknown, leftOut }) {
	if (!period) return [`Unknown, because ${unknown}.`];
	const notes = period.rules
		.filter((r) => r.waitingMillis >= longWait)
		.map((r) => `Under ${ruleNames[r.rule]}, a batch is still waiting after ${ms(r.waitingMillis)}, so its figures are lower bounds.`);
	if (period.leaderChanges) notes.push(`${count(period.leaderChanges, 'leader change')}: the time without a leader is not included.`);
	if (leftOut.length) notes.push(`No measurements from ${and(leftOut.map((id) => `n${id}`))}.`);
	return [...notes, 'Stalled adds up the periods of 0.5 s or more without an acknowledgement. Durations are sums over the partitions.'];
}

/**
 * The headline and the table are rendered from the same response, so they always agree.
 * @param {HTMLElement} headline
 * @returns {{el: HTMLElement, update: (latency: object) => void}} update takes a Latency of openapi.json
 */
export function latencyTable(headline) {
	const columns = [
			'Rule',
			'Waits for|opt',
			'p50|num opt',
			'p99|num',
			'Max|num',
			'Stalled|num',
			'Waited most for|num opt',
			'Measured|num opt',
			'_Active|quiet opt',
		],
		body = h('tbody'),
		note = h('p', { class: 'quiet small', style: 'margin-top:var(--s2)' });
	let periodId = 'recent',
		latest = null;
	const draw = () => {
		if (!latest) return;
		const period = latest.steady[periodId];
		setText(headline, headlineOf(period, periodId));
		setText(note, notesOf(period, latest.steady).join(' '));
		list(
			body,
			period?.rules ?? Object.keys(ruleNames).map((rule) => ({ rule })),
			(r) => r.rule,
			(r) => row(columns, [ruleNames[r.rule], waitsFor[r.rule]]),
			({ children: td }, r) => [...figures(r), r.rule === latest.inForce ? 'active' : ''].forEach((text, i) => setText(td[2 + i], text)),
		);
	};
	const choice = segmented(
		'Period of the commit latency',
		periods,
		() => periodId,
		(id) => {
			periodId = id;
			draw();
		},
	);
	const update = (latency) => {
		latest = latency;
		draw();
	};
	return { el: h('div', {}, h('div', { class: 'tools' }, choice), plainTable('Commit latency by rule', columns, body), note), update };
}
