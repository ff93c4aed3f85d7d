// Tabs in #tabs and #panel. The URL's fragment selects one, and the first is the default.
import { $, h, attr } from './dom.js';

/**
 * @param {Object<string, [string, Function]>} tabs the label and the render function, by id
 * @param {(render: Function) => (() => void) | undefined} show renders a tab, and may return a function that stops its updates
 * @returns {() => void} stops the updates of the open tab
 */
export function tabbed(tabs, show) {
	const panel = $('#panel');
	let stop;
	const close = () => {
		stop?.();
		stop = undefined;
	};
	const links = Object.entries(tabs).map(([id, [text]]) =>
		h('a', { role: 'tab', id: `tab-${id}`, href: `#${id}`, 'aria-controls': 'panel' }, text),
	);
	$('#tabs').append(...links);
	$('#tabs').addEventListener('keydown', (e) => {
		const step = { ArrowRight: 1, ArrowLeft: -1 }[e.key],
			i = links.indexOf(document.activeElement);
		if (!step || i < 0) return;
		const next = links[(i + step + links.length) % links.length];
		location.hash = next.hash;
		next.focus();
	});
	function open() {
		const id = Object.hasOwn(tabs, location.hash.slice(1)) ? location.hash.slice(1) : Object.keys(tabs)[0];
		for (const a of links) {
			const is = a.id === `tab-${id}`;
			attr(a, 'aria-selected', String(is));
			attr(a, 'tabindex', is ? '0' : '-1');
			if (is) a.scrollIntoView({ block: 'nearest', inline: 'center' });
		}
		close();
		attr(panel, 'aria-labelledby', `tab-${id}`);
		panel.replaceChildren();
		stop = show(tabs[id][1]);
	}
	addEventListener('hashchange', open);
	open();
	return close;
}
