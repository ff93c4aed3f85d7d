// Benchmarks of the console. Their figures depend on the machine, so a missed target is reported and fails nothing.
import assert from 'node:assert/strict';
import { open } from './browser.mjs';
import { plain } from './cluster.mjs';

/** @type {(seconds: number) => Promise<void>} */
const sleep = (seconds) => new Promise((done) => setTimeout(done, seconds * 1000));

/** @type {(what: string, value: number, target: number, unit: string) => void} */
const report = (what, value, target, unit) =>
	console.log(`${what}: ${value.toFixed(1)} ${unit}; target ${target}: ${value <= target ? 'met' : 'MISSED'}`);

export const manyViews = ['index.html', 'topics.html', 'replication.html?show=each'];

/** @type {(command: (...args: string[]) => Promise<string>) => Promise<string>} */
export const createMany = (command) => {
	const names = Array.from({ length: 50 }, (_, i) => `many.${i}`);
	return command('topic', 'create', ...names, '-p', '100', '-r', '1', '--timeout', '120s');
};

/**
 * @param {import('puppeteer-core').Browser} browser
 * @param {{lab: string, command: (...args: string[]) => Promise<string>}} cluster
 * @returns {Record<string, () => Promise<void>>}
 */
export const benchmarks = (browser, { lab, command }) => ({
	async paint() {
		const times = [];
		for (let i = 0; i < 5; i++) {
			const page = await open(browser, `${lab}/index.html`, { settle: 0 });
			times.push(await page.evaluate(() => performance.getEntriesByName('first-contentful-paint')[0]?.startTime));
			await page.close();
		}
		times.sort((a, b) => a - b);
		console.log(`first paint after ${times.map(Math.round).join(', ')} ms`);
		report('median first paint', times[2], 300, 'ms');
	},

	/** What ten browsers with the overview open cost a cluster with 1,000 partitions. */
	async cost() {
		const nodes = await plain();
		try {
			const names = Array.from({ length: 10 }, (_, i) => `cost.${i}`);
			await nodes.command('topic', 'create', ...names, '-p', '100', '-r', '3', '--timeout', '120s');
			const writer = nodes.command('produce', 'cost.0', '--count', '8000', '--rate', '50/s', '--size', '200', '-q');
			writer.catch(() => {}); // heard below; until then nobody listens
			const measured = async () => {
				await sleep(1);
				const before = nodes.use();
				await sleep(9);
				const after = nodes.use();
				return { cores: (after.seconds - before.seconds) / 9, memory: after.memory };
			};
			const watched = async () => {
				const end = new AbortController();
				const looking = Array.from({ length: 10 }, async (_, i) => {
					const at = nodes.consoles[i % 3];
					const events = (await fetch(`${at}/v1/live`, { signal: end.signal })).body;
					let n = 0;
					for await (const _event of events) if (n++ % 5 === 0) await fetch(`${at}/v1/groups`, { signal: end.signal }).then((r) => r.text());
				}).map((x) => x.catch((e) => assert.equal(e.name, 'AbortError')));
				const use = await measured();
				end.abort();
				await Promise.all(looking);
				return use;
			};
			// The nodes' other work varies, so each time with consoles stands between two without.
			const costs = [];
			let before = await measured();
			for (let i = 0; i < 7; i++) {
				const open = await watched();
				const after = await measured();
				costs.push({ cores: open.cores - (before.cores + after.cores) / 2, memory: open.memory - (before.memory + after.memory) / 2 });
				before = after;
			}
			await writer; // it wrote all the time
			const median = (of) => costs.map(of).sort((a, b) => a - b)[3];
			const cores = median((x) => x.cores);
			const memory = median((x) => x.memory);
			const each = costs.map((x) => (x.cores * 100).toFixed(1)).join(', ');
			console.log(`ten open consoles cost ${(cores * 100).toFixed(1)} % of a core (${each}) and ${memory.toFixed(0)} MiB on three nodes with 1,000 partitions`);
			report('CPU of ten consoles', cores * 100, 3, '% of a core');
			report('memory of ten consoles', memory, 20, 'MiB');
		} finally {
			await nodes.stop();
		}
	},

	/** The longest script task while a page with 5,000 partitions scrolls. */
	async scroll() {
		await createMany(command);
		for (const view of manyViews) {
			const worst = [];
			for (let i = 0; i < 5; i++) {
				const page = await open(browser, `${lab}/${view}`);
				worst.push(
					await page.evaluate(async () => {
						let most = 0;
						new PerformanceObserver((l) => l.getEntries().forEach((e) => (most = Math.max(most, e.duration)))).observe({ type: 'longtask' });
						for (let y = 0; y < 60; y++) {
							scrollBy(0, 400);
							await new Promise(requestAnimationFrame);
						}
						await new Promise((done) => setTimeout(done, 100));
						return most;
					}),
				);
				await page.close();
			}
			worst.sort((a, b) => a - b);
			console.log(`${view} with 5,000 partitions: script tasks up to ${worst.map(Math.round).join(', ')} ms while it scrolls (0: under 50)`);
			report(`median longest task of ${view}`, worst[2], 50, 'ms');
		}
	},
});
