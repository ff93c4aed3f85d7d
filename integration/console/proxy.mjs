// A reverse proxy that serves a console under a path prefix, and returns 404 for everything outside it.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { pipeline } from 'node:stream';

const prefix = '/tools/cordwood';

/** stubs maps a path to a JSON response that replaces the console's. escaped lists the requests outside the prefix. */
export async function startProxy(upstream) {
	const stubs = new Map(),
		escaped = [];
	const server = createServer((req, res) => {
		if (!req.url.startsWith(`${prefix}/`)) {
			escaped.push(req.url);
			return res.writeHead(404).end();
		}
		const path = req.url.slice(prefix.length);
		if (stubs.has(path)) return res.end(JSON.stringify(stubs.get(path)));
		const forwarded = request(upstream + path, { method: req.method, headers: req.headers }, (response) => {
			if (res.destroyed) return response.destroy(); // the browser has left the page
			pipeline(response, res.writeHead(response.statusCode, response.headers), () => {});
		});
		req.pipe(forwarded).on('error', () => res.destroy());
	});
	await once(server.listen(0, '127.0.0.1'), 'listening');
	return { url: `http://127.0.0.1:${server.address().port}${prefix}`, stubs, escaped, stop: () => server.close().closeAllConnections() };
}
