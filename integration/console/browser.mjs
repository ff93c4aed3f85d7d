// A browser that notes everything that a page should not do.
import puppeteer from 'puppeteer-core';
import axe from 'axe-core';
import { mkdirSync } from 'node:fs';

export const faults = [];
const pictures = `${process.env.ROOT}/.cache/console/pictures`;
mkdirSync(pictures, { recursive: true });

export const launch = () => puppeteer.launch({ executablePath: process.env.BROWSER, headless: true, args: ['--no-sandbox'] });

/** Opens a page and waits until it has news. expected is what may be said on its console. */
export async function open(browser, url, { width = 1280, height = 900, dark = false, expected = /$^/, settle = 1500 } = {}) {
	const page = await browser.newPage();
	const name = `${new URL(url).pathname}${new URL(url).search}${new URL(url).hash} at ${width}`;
	const fault = (text) => expected.test(text) || faults.push(`${name}: ${text}`);
	page.on('console', (m) => ['error', 'warn'].includes(m.type()) && fault(`${m.text()} ${m.location().url || ''}`));
	page.on('pageerror', (e) => fault(e.stack || String(e)));
	await page.setBypassCSP(true); // for axe alone: the pages are tested with the policy by TestServesItsPages…
	await page.setViewport({ width, height });
	await page.emulateMediaFeatures([
		{ name: 'prefers-reduced-motion', value: 'reduce' },
		{ name: 'prefers-color-scheme', value: dark ? 'dark' : 'light' },
	]);
	await page.goto(url, { waitUntil: 'load' });
	await page.waitForFunction(() => /^From n\d/.test(document.querySelector('.side-foot p')?.textContent), { timeout: 60_000 });
	await new Promise((done) => setTimeout(done, settle));
	return Object.assign(page, { called: name, fault });
}

/** Looks for what a designer or a screen reader would complain about, and keeps a picture. */
export async function inspect(page, file) {
	const over = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
	if (over > 0) page.fault(`wider than the window by ${over} pixels`);
	const cut = await page.evaluate(() => [...document.querySelectorAll('.scroll-x')].filter((el) => innerWidth >= 1280 && el.scrollWidth > el.clientWidth).map((el) => el.textContent.slice(0, 40)));
	for (const x of cut) page.fault(`a table is cut although the window is wide: ${x}`);
	await page.evaluate(axe.source);
	const found = await page.evaluate(async () => {
		// Every rule still runs. Without resultTypes, axe also computes a selector for each element that passes.
		const { violations } = await globalThis.axe.run({ resultTypes: ['violations'] });
		return violations.map((v) => `${v.id}: ${v.nodes[0].target} ${v.nodes[0].any[0]?.message || v.help}`);
	});
	for (const x of found) page.fault(`axe: ${x}`);
	await page.screenshot({ path: `${pictures}/${file}.png` });
}
