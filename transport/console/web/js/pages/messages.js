import { h, setText, setQuery, errorHandler } from '../dom.js';
import { int, bytes, count, span } from '../format.js';
import { recordTable } from '../records.js';
import { steps, collect, exportFormats, exportBytesMax } from '../search.js';
import { poll } from '../source.js';
import { download } from '../table.js';

const ranges = { live: 'Live', all: 'All records', time: 'Time range', offset: 'Offset range' };
const textFields = { q: 'Text in key, value or header', key: 'Key', value: 'Value', header: 'Header or header=text' };
const liveRows = 25,
	pageSize = 100;

const button = (text, onclick) => h('button', { class: 'btn', type: 'button', onclick }, text);
const hasFilter = (query) => Object.keys(textFields).some((name) => query[name]);
const showNotes = (box, notes) => box.replaceChildren(...notes.map((x) => h('p', { class: 'wait' }, x)));

/** The Messages tab of a topic: its newest records as they arrive, or a search. */
export function messagesTab(panel, topicInfo) {
	const results = h('div');
	let stop = () => {};
	const form = searchForm(topicInfo, start);
	function start() {
		stop();
		results.replaceChildren();
		const query = form.query();
		stop = form.isLive() ? liveView(results, topicInfo, query, form.searchAll) : searchView(results, topicInfo, query);
	}
	panel.append(form.el, results);
	start();
	return () => stop();
}

/** Converts milliseconds since 1970 to the value of a datetime-local input. */
function localTime(millis) {
	const shifted = new Date(millis - new Date(millis).getTimezoneOffset() * 60_000);
	return Number.isNaN(shifted.getTime()) ? '' : shifted.toISOString().slice(0, 23);
}

/** The criteria, which are kept in the URL. Times are stored as milliseconds, so that a link means the same in every time zone. */
function searchForm(topicInfo, submit) {
	const url = new URLSearchParams(location.search);
	const select = (name, label, options, onchange) =>
		h(
			'select',
			{ class: 'field', name, 'aria-label': label, onchange },
			options.map(([value, text]) => h('option', { value, selected: value === url.get(name) }, text)),
		);
	const checkbox = (name) => h('input', { type: 'checkbox', name, checked: url.has(name), onchange: submit });
	const texts = Object.entries(textFields).map(([name, label]) =>
		h('input', { class: 'field', type: 'search', name, placeholder: label, 'aria-label': label, spellcheck: 'false', value: url.get(name) }),
	);
	const range = select('in', 'Range', Object.entries(ranges), () => {
		showBounds(() => null);
		if (!hasBounds()) submit();
	});
	const partitions = [['', 'All partitions'], ...topicInfo.partitions.map((p) => [String(p.id), `Partition ${p.id}`])];
	const partition = select('partition', 'Partition', partitions, submit);
	const [exact, committed] = [checkbox('exact'), checkbox('committed')];
	const [from, to] = ['from', 'to'].map((name) => h('input', { class: 'field', name }));
	const boundLabels = [h('label', {}, 'From', from), h('label', {}, 'To', to)];
	const committedLabel = h('label', { title: 'Leave out aborted and open transactions' }, committed, 'Committed only');
	const isLive = () => range.value === 'live';
	const hasBounds = () => range.value === 'time' || range.value === 'offset';

	function showBounds(valueOf) {
		for (const label of boundLabels) label.hidden = !hasBounds();
		for (const input of [from, to]) {
			const value = valueOf(input.name) || '';
			if (range.value === 'time') Object.assign(input, { type: 'datetime-local', step: 'any', min: '', value: value && localTime(Number(value)) });
			else Object.assign(input, { type: 'number', step: 1, min: 0, value });
		}
	}
	function bound(input) {
		if (!hasBounds() || !input.value) return null;
		return range.value === 'time' ? new Date(input.value).getTime() : Number(input.value);
	}
	/** Returns the search request, and stores the criteria in the URL. */
	function query() {
		const criteria = { ...Object.fromEntries(texts.map((x) => [x.name, x.value])), exact: exact.checked, committed: committed.checked };
		const [first, last] = [bound(from), bound(to)];
		setQuery({ ...criteria, in: !isLive() && range.value, partition: partition.value, from: first?.toString(), to: last?.toString() });
		committedLabel.hidden = isLive();
		const bounds = range.value === 'time' ? { fromTime: first, toTime: last } : { fromOffset: first, toOffset: last };
		return { ...criteria, ...bounds, partition: partition.value ? Number(partition.value) : null };
	}
	function searchAll() {
		range.value = 'all';
		submit();
	}
	const onsubmit = (e) => {
		e.preventDefault();
		if (isLive()) searchAll(); // the live view would search only the newest records
		else submit();
	};
	showBounds((name) => url.get(name));
	const el = h(
		'form',
		{ class: 'criteria', role: 'search', 'aria-label': 'Records', onsubmit },
		h('div', { class: 'tools' }, texts, h('button', { class: 'btn main' }, 'Search')),
		h(
			'div',
			{ class: 'tools' },
			range,
			boundLabels,
			partition,
			h('label', { title: 'Compare whole fields, with case' }, exact, 'Exact match'),
			committedLabel,
			h('a', { class: 'btn', href: '#write', style: 'margin-left:auto' }, 'Produce'),
		),
	);
	return { el, query, isLive, searchAll };
}

/** Follows the end of the topic. Returns a function that stops it. */
function liveView(box, topicInfo, query, searchAll) {
	let rows = [],
		next = null, // offsets by partition
		unread = 0, // offsets that the filter has not seen
		paused = false,
		held = []; // what has arrived during the pause
	const status = h('p', { class: 'quiet' }),
		errorBox = h('div'),
		notes = h('div', { class: 'notes' });
	const setPaused = (value) => {
		paused = value;
		draw();
	};
	const pauseButton = button('Pause', () => setPaused(!paused));
	const table = recordTable(topicInfo, () => setPaused(true));
	function draw() {
		if (!paused) rows = [...held.splice(0), ...rows].slice(0, liveRows);
		const partial = hasFilter(query) && unread > 0;
		const state = paused ? `Paused${held.length ? '. Newer records have arrived' : ''}.` : `Live: the newest ${liveRows}.`;
		setText(status, partial ? `${state} Partial: ${count(unread, 'record')} not searched.` : state);
		setText(pauseButton, paused ? 'Resume' : 'Pause');
		table.show(rows, hasFilter(query) ? 'None of the newest records matches.' : 'No records.');
	}
	box.append(
		h('div', { class: 'tools outcome' }, status, hasFilter(query) && button('Search all records', searchAll), pauseButton),
		errorBox,
		notes,
		table.el,
	);
	const { q, key, value, header, exact, partition } = query;
	const position = () => (next ? { after: next.map((x) => x.join(':')).join(','), limit: 100 } : { limit: liveRows });
	const show = (response) => {
		const offsets = Object.entries(response.next);
		unread = (next ? unread : 0) + response.unread;
		next = offsets.length ? offsets : null;
		held = [...response.records, ...held].slice(0, liveRows);
		showNotes(notes, response.missing);
		draw();
	};
	const params = () => ({ q, key, value, header, exact, partition, logicalTypes: 'readable', ...position() });
	return poll(`${topicInfo.path}/records`, params, show, { failed: errorHandler(errorBox) }).stop;
}

/** Describes how far a search has come. */
function coverage(step) {
	if (!step.cursor) return `${count(step.examined, 'record')} searched`;
	const percent = Math.floor((100 * (step.total - step.left)) / step.total);
	const throttled = step.throttleMillis ? `, waiting ${span(step.throttleMillis / 1000)} for a quota` : '';
	return `${count(step.examined, 'record')} searched, ${percent}% of the range${throttled}`;
}

/** Searches page by page, and exports. Returns a function that stops it. */
function searchView(box, topicInfo, query) {
	const pages = [[]];
	let page = 0,
		last = null, // the latest step
		running = null; // the AbortController of the search or export
	const status = h('p', { role: 'status' }),
		progress = h('progress', { 'aria-label': 'Progress' }),
		errorBox = h('div'),
		notes = h('div', { class: 'notes' }),
		pageNumber = h('span', { class: 'quiet' }),
		failed = errorHandler(errorBox),
		table = recordTable(topicInfo, () => {});
	const stopButton = button('Stop', () => running?.abort()),
		continueButton = button('Continue', search),
		previousButton = button('Previous', () => turnTo(page - 1)),
		nextButton = button('Next', () => turnTo(page + 1)),
		exportButtons = Object.entries(exportFormats).map(([format, { name }]) => button(`Export ${name}`, () => exportAll(format)));
	const isFull = () => pages.at(-1).length >= pageSize;
	const hasMore = () => !last || Boolean(last.cursor);

	function showProgress(text, step) {
		setText(status, text);
		status.className = running || step?.complete ? '' : 'wait';
		if (step?.total) Object.assign(progress, { max: step.total, value: step.total - step.left });
		else progress.removeAttribute('value');
		showNotes(notes, step?.missing || []);
	}
	function draw() {
		const matches = count(pages.flat().length, 'match', 'matches');
		const state = running ? 'Searching' : last?.complete ? 'Complete' : 'Partial';
		showProgress(last ? `${state}: ${matches}, ${coverage(last)}.` : `${state}: nothing searched yet.`, last);
		progress.hidden = stopButton.hidden = !running;
		continueButton.hidden = Boolean(running) || !hasMore() || isFull();
		previousButton.disabled = page === 0;
		nextButton.disabled = page === pages.length - 1 && !(hasMore() && isFull() && !running);
		for (const b of exportButtons) b.hidden = Boolean(running);
		setText(pageNumber, `Page ${int(page + 1)}`);
		const ifEmpty = last?.complete && page === 0 ? 'No record in this range matches.' : 'No further matches so far.';
		table.show(pages[page].toSorted((a, b) => a.time - b.time), ifEmpty);
	}
	/** Runs work(signal), which the Stop button aborts, and returns its result. */
	async function run(work) {
		running = new AbortController();
		failed(null);
		draw();
		const result = await work(running.signal).catch(failed);
		running = null;
		draw();
		return result;
	}
	function search() {
		return run(async (signal) => {
			const limit = () => pageSize - pages.at(-1).length;
			for await (last of steps(topicInfo.path, query, { after: last, limit, signal })) {
				pages.at(-1).push(...last.records);
				draw();
				if (isFull()) return;
			}
		});
	}
	function turnTo(n) {
		page = n;
		if (n < pages.length) {
			draw();
			return;
		}
		pages.push([]);
		search();
	}
	async function exportAll(format) {
		const report = (step, records) => showProgress(`Exporting: ${count(records, 'match', 'matches')}, ${coverage(step)}.`, step);
		const result = await run((signal) => {
			showProgress('Exporting.');
			return collect(topicInfo, query, { format, signal, progress: report });
		});
		if (!result) return;
		const { complete, cursor, stalled } = result.last;
		download(`${topicInfo.name}${complete ? '' : '-partial'}.${format}`, result.file);
		const tooLarge = cursor && !stalled ? ` An export ends at ${bytes(exportBytesMax)}: narrow the range.` : '';
		showProgress(`${complete ? 'Exported' : 'Partial export:'} ${count(result.records, 'record')}.${tooLarge}`, result.last);
	}

	box.append(
		h('div', { class: 'tools outcome' }, status, progress, stopButton, continueButton, exportButtons),
		errorBox,
		notes,
		table.el,
		h('div', { class: 'tools outcome' }, previousButton, nextButton, pageNumber),
	);
	if (query.toTime)
		box.append(h('p', { class: 'quiet small' }, 'Timestamps can be out of order, so each partition is searched to its end.'));
	search();
	return () => running?.abort();
}
