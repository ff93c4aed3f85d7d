// The partitions and locks of a share group.
import { h, list, setText } from './dom.js';
import { int, span, count, orDash } from './format.js';
import { plainTable, row, csvButton } from './table.js';

/** @typedef {{locked: number, retrying: number, archiving: number, oldest: number, oldestDeliveries: number, deadLetterError?: string}} Delivery */
/** @typedef {{topic: string, partition: number, committed: number, end: number, lag: number, seconds: number, share: Delivery}} Partition */
/** @typedef {{topic: string, partition: number, offset: number, key: string, waiting: number, state: string}} Blocker */
/** @typedef {{id: string, member: string, locks: number}} Locks */
/** @typedef {{name: string, lagOmits: string, partitions: Partition[], locks?: Locks[], keyBlockers?: Blocker[]}} ShareGroup */

const rowsMax = 200;

/** @type {(p: Partition | Blocker) => string} */
const nameOf = (p) => `${p.topic}/${p.partition}`;

/** @type {(p: Partition) => string} */
function oldestOf({ share, seconds }) {
	if (share.oldest < 0) return '–';
	const details = [seconds >= 1 && `${span(seconds)} old`, share.oldestDeliveries > 0 && `delivery ${share.oldestDeliveries}`];
	return [`offset ${int(share.oldest)}`, ...details.filter(Boolean)].join(', ');
}

/** @type {(group: ShareGroup) => string} */
function notesOf({ partitions, lagOmits }) {
	const blocked = partitions.find((p) => p.share.deadLetterError);
	const omitted = partitions.length - rowsMax;
	return [
		blocked && `${nameOf(blocked)} cannot write ${count(blocked.share.archiving, 'dead letter')}: ${blocked.share.deadLetterError}.`,
		lagOmits && `The lag leaves out ${lagOmits}.`,
		omitted > 0 && `${count(omitted, 'more partition')} in the export.`,
	]
		.filter(Boolean)
		.join(' ');
}

/** @returns {{el: HTMLElement, show: (blockers: Blocker[]) => void}} */
function blockerTable() {
	const title = 'Records that block their keys';
	const columns = ['Partition|break', 'Offset|num', 'Key|break', 'Blocks|num', 'State|break'];
	const body = h('tbody');
	const el = h('div', { hidden: true }, h('h2', {}, title), plainTable(title, columns, body));
	/** @param {Blocker[]} blockers */
	function show(blockers) {
		el.hidden = blockers.length === 0;
		list(
			body,
			blockers,
			(b) => `${nameOf(b)}@${b.offset}`,
			(b) => row(columns, [nameOf(b), int(b.offset)]),
			({ children: td }, b) => {
				for (const [i, text] of [b.key, int(b.waiting), b.state].entries()) setText(td[i + 2], text);
			},
		);
	}
	return { el, show };
}

/** @returns {{el: HTMLElement, show: (group: ShareGroup) => void}} */
export function shareTables() {
	const columns = ['Partition|break', 'Start|num quiet opt', 'End|num quiet opt', 'Unfinished|num', 'Locked|num', 'Retrying|num', 'Oldest unfinished|opt'];
	const lockColumns = ['Member|break', 'Id|quiet break opt', 'Locks|num'];
	const [body, lockBody, title, note] = [h('tbody'), h('tbody'), h('h2'), h('p', { class: 'quiet' })];
	const locks = h('div', {}, h('h2', {}, 'Locks by member'), plainTable('Locks by member', lockColumns, lockBody));
	const blockers = blockerTable();
	/** @type {ShareGroup} */
	let group;
	const exportButton = csvButton('share-partitions.csv', () => [
		['group', 'topic', 'partition', 'start', 'end', 'lag', 'locked', 'retrying', 'oldest'],
		...group.partitions.map((p) => [group.name, p.topic, p.partition, p.committed, p.end, p.lag, p.share.locked, p.share.retrying, p.share.oldest]),
	]);
	/** @param {ShareGroup} latest */
	function show(latest) {
		group = latest;
		setText(title, `Unfinished records of ${group.name}`);
		setText(note, notesOf(group));
		list(
			body,
			group.partitions.slice(0, rowsMax),
			nameOf,
			(p) => row(columns, [nameOf(p)]),
			({ children: td }, p) => {
				for (const [i, n] of [p.committed, p.end, p.lag, p.share.locked, p.share.retrying].entries()) setText(td[i + 1], orDash(n, int));
				setText(td[6], oldestOf(p));
			},
		);
		blockers.show(group.keyBlockers ?? []);
		locks.hidden = !group.locks;
		list(
			lockBody,
			(group.locks ?? []).slice(0, rowsMax),
			(m) => m.id,
			(m) => row(lockColumns, [m.member, m.id]),
			({ children: td }, m) => setText(td[2], orDash(m.locks, int)),
		);
	}
	const tools = h('div', { class: 'tools' }, title, h('span', { class: 'end' }, exportButton));
	return { el: h('div', { hidden: true }, tools, note, plainTable('Unfinished records', columns, body), blockers.el, locks), show };
}
