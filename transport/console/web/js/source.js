// Data access for all pages: the /v1 API, and one event stream shared by all tabs.

/** The console's root URL. A reverse proxy may add a path prefix. Credentials are left out, because fetch rejects them in a URL. */
export const base = new URL('.', location.origin + location.pathname);

/** A failed request. problem is the error code; unreachable means that the connection failed. */
class ApiError extends Error {
	constructor(problem, message, unreachable = false) {
		super(message);
		this.problem = problem;
		this.unreachable = unreachable;
	}
}

/** Sends a request to /v1, omitting null and empty params. Throws an ApiError, also if signal aborts it. */
export async function request(path, params = {}, { method = 'GET', body, signal } = {}) {
	const url = new URL(`v1/${path}`, base);
	for (const [k, v] of Object.entries(params))
		for (const x of [v].flat()) if (x !== null && x !== undefined && x !== '') url.searchParams.append(k, x);
	let response;
	try {
		response = await fetch(url, {
			method,
			signal: AbortSignal.any([AbortSignal.timeout(20_000), signal].filter(Boolean)),
			...(body && { body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } }),
		});
	} catch {
		throw new ApiError('no-answer', 'This node is not responding.', true);
	}
	const json = await response.json().catch(() => null);
	if (response.ok && json) return json;
	throw new ApiError(json?.problem || 'no-answer', json?.message || `This node returned HTTP ${response.status}.`);
}

/** The latest event: see Cluster in openapi.json. null before the first one, and for a restricted user. */
export let cluster = null;
/** The latest event of either kind: see sessionStatus in openapi.json. restricted means that the user may not describe the cluster. */
export let session = null;
const listeners = new Set();
let lastEventAt = Date.now(); // when the newest event came, by the clock of this browser

/** Calls fn with the session now, if it is known, and with each event: one a second. Returns an unsubscribe function. */
export function onTick(fn) {
	listeners.add(fn);
	if (session) fn(session);
	return () => listeners.delete(fn);
}

/** Like onTick, but fn gets the cluster, and is not called while the user may not describe it. */
export const subscribe = (fn) => onTick(() => cluster && fn(cluster));
/** Changes when topics must be loaded again: with the metadata, and with the partitions that reject acks=all, which only leaders know. */
export const topicsVersion = (c) => `${c.revision} ${c.health?.reasons.find((r) => r.id === 'under-min-isr')?.title ?? ''}`;
export const secondsSinceEvent = () => (Date.now() - lastEventAt) / 1000;
export const lastEventTime = () => lastEventAt;

/** Passes an event, received at the given time, to all subscribers. */
export function publish({ data, restricted = false, at = Date.now() }) {
	cluster = restricted ? null : data;
	session = { ...data, restricted };
	lastEventAt = at;
	for (const fn of listeners) fn(session);
}

/** Opens the event stream: in a worker that all tabs share, or in this tab where there are no such workers. */
export function open() {
	if (globalThis.SharedWorker) {
		const { port } = new SharedWorker('js/stream.js');
		port.onmessage = (e) => publish(e.data);
		addEventListener('pagehide', () => port.postMessage('left'));
		addEventListener('pageshow', (e) => e.persisted && port.postMessage('back'));
		return;
	}
	let source;
	const connect = () => {
		source?.close();
		source = new EventSource(new URL('v1/live', base));
		for (const type of ['cluster', 'restricted']) source.addEventListener(type, (e) => publish({ data: JSON.parse(e.data), restricted: type === 'restricted' }));
		source.onerror = () => {
			if (source.readyState === EventSource.CLOSED) setTimeout(connect, 3000);
		};
	};
	connect();
}

/**
 * Polls while the page is visible: immediately, then on every nth event, with one request in flight. path and params may be
 * functions; a null path pauses polling. Returns { stop, refresh }; refresh() discards responses to earlier requests.
 * failed(e) is called for each ApiError, and failed(null) after each success.
 */
export function poll(path, params, show, { every = 1, failed = () => {} } = {}) {
	let busy = false,
		stopped = false,
		generation = 0,
		n = 0;
	const value = (x) => (typeof x === 'function' ? x() : x);
	async function send() {
		const target = value(path),
			sentGeneration = generation;
		if (busy || stopped || target === null) return;
		busy = true;
		const current = () => !stopped && sentGeneration === generation;
		try {
			const json = await request(target, value(params) || {});
			if (current()) {
				failed(null);
				show(json);
			}
		} catch (e) {
			if (!(e instanceof ApiError)) throw e;
			if (current()) failed(e);
		} finally {
			busy = false;
			if (sentGeneration !== generation) send();
		}
	}
	const unsubscribe = onTick(() => {
		if (n++ % every === 0 && !document.hidden) send();
	});
	if (!session) send();
	return {
		refresh() {
			generation++;
			send();
		},
		stop() {
			stopped = true;
			unsubscribe();
		},
	};
}

/** Retries until the request succeeds. Throws non-retriable errors. */
export async function requestWithRetry(path, params, failed = () => {}) {
	for (;;) {
		try {
			return await request(path, params);
		} catch (e) {
			if (!(e instanceof ApiError) || ['unknown', 'no-rights', 'bad-request'].includes(e.problem)) throw e;
			failed(e);
			await new Promise((done) => setTimeout(done, 3000));
		}
	}
}

/** Returns the URL of this view on another live node, or null. */
export async function failoverUrl() {
	if (base.pathname !== '/') return null; // behind a proxy: the prefixes of the other nodes are unknown
	for (const n of cluster?.nodes || []) {
		if (!n.console || n.name === cluster.served || n.down) continue;
		try {
			await fetch(`${n.console}/livez`, { mode: 'no-cors', signal: AbortSignal.timeout(2000) });
		} catch {
			continue; // also unreachable
		}
		const url = new URL(location.pathname + location.search, n.console);
		url.searchParams.set('instead', cluster.served);
		url.hash = location.hash;
		return url.href;
	}
	return null;
}
