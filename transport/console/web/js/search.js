// Runs a search of records step by step, and exports its results.
import { request } from './source.js';
import { csvLine } from './table.js';

/** @typedef {object} Query See searchRequest in openapi.json. */
/** @typedef {object} Step See searchResponse in openapi.json. */

/** @type {(millis: number, signal: AbortSignal) => Promise<void>} */
const pause = (millis, signal) =>
	new Promise((done) => {
		setTimeout(done, millis);
		signal.addEventListener('abort', () => done(), { once: true });
	});

/**
 * Yields the steps of a search until it ends, stalls or is aborted. The last step that was yielded is always a valid place to continue.
 * @param {string} path of the topic
 * @param {Query} query
 * @param {{after?: Step, limit: () => number, signal: AbortSignal}} options limit returns the most records of the next step
 * @returns {AsyncGenerator<Step>}
 */
export async function* steps(path, query, { after, limit, signal }) {
	let step = after;
	do {
		if (step?.throttleMillis) await pause(step.throttleMillis, signal);
		try {
			step = await request(`${path}/search`, { logicalTypes: 'readable' }, { method: 'POST', body: { ...query, cursor: step?.cursor, limit: limit() }, signal });
		} catch (e) {
			if (signal.aborted) return;
			throw e;
		}
		if (signal.aborted) return;
		yield step;
	} while (step.cursor && !step.stalled);
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Converts a field to the form of `cordwood consume -o json`.
 * @param {string | null} base64
 * @returns {{text: string | null, encoding: string}}
 */
function field(base64) {
	if (base64 === null) return { text: null, encoding: 'utf8' };
	try {
		return { text: utf8.decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0))), encoding: 'utf8' };
	} catch {
		return { text: `base64:${base64}`, encoding: 'base64' }; // not UTF-8
	}
}

/** @type {(topic: string, r: object) => string} */
function jsonLine(topic, r) {
	const key = field(r.raw.key),
		value = field(r.raw.value),
		headers = r.raw.headers.map((pair) => pair.map(field));
	return JSON.stringify({
		topic,
		partition: r.partition,
		offset: r.offset,
		timestamp: r.time,
		key: key.text,
		value: value.text,
		headers: headers.map((pair) => pair.map((x) => x.text)),
		keyEncoding: key.encoding,
		valueEncoding: value.encoding,
		headerEncodings: headers.map((pair) => pair.map((x) => x.encoding)),
	});
}

export const exportFormats = {
	jsonl: { name: 'JSON Lines', type: 'application/jsonl', header: [], line: jsonLine },
	csv: {
		name: 'CSV',
		type: 'text/csv',
		header: ['partition,offset,timestamp,key,value,headers\n'],
		line: (_, r) => csvLine([r.partition, r.offset, r.time, r.key.text, r.value.text, JSON.stringify(r.headers)]),
	},
};

/** The browser holds an export until it is complete. */
export const exportBytesMax = 256 << 20;

/**
 * Collects the matches of a search in a file, up to exportBytesMax. Returns null if it is aborted.
 * @param {{name: string, path: string}} topicInfo
 * @param {Query} query
 * @param {{format: string, signal: AbortSignal, progress: (step: Step, records: number) => void}} options
 * @returns {Promise<{file: Blob, records: number, last: Step} | null>}
 */
export async function collect(topicInfo, query, { format, signal, progress }) {
	const { type, header, line } = exportFormats[format];
	const parts = [...header];
	let size = 0,
		records = 0,
		last;
	for await (last of steps(topicInfo.path, { ...query, whole: true }, { limit: () => 5000, signal })) {
		const part = new Blob(last.records.map((r) => `${line(topicInfo.name, r)}\n`));
		parts.push(part);
		size += part.size;
		records += last.records.length;
		progress(last, records);
		if (size >= exportBytesMax) break;
	}
	return signal.aborted ? null : { file: new Blob(parts, { type }), records, last };
}
