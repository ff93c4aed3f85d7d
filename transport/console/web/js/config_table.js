// The table of topic or broker configs, and the dialog that changes one.
import { h, list, setText, setQuery } from './dom.js';
import { confirm, input, labelled, typedConfirmation } from './change.js';
import { plainTable, row } from './table.js';
import { typedForm, unitsOf, withUnit, withoutUnit } from './units.js';

/**
 * @typedef {object} Config
 * @property {string} name
 * @property {string} value
 * @property {string} doc
 * @property {string | false} [changed] a note, unless it has its default
 * @property {string} [noEffect]
 * @property {boolean} [readOnly]
 */

/**
 * Lists configs, the changed ones first, with a filter that is kept in the URL.
 * @param {(config: Config) => void} edit
 * @returns {{tools: HTMLElement, el: HTMLElement, show: (configs: Config[]) => void}}
 */
export function configTable(edit) {
	const columns = ['Config|mono wrap', 'Value|break wrap value', 'Description|wrap quiet opt', '_Change|num'],
		body = h('tbody'),
		none = h('p', { class: 'quiet', hidden: true }, 'No config matches.');
	const label = 'Filter by name or description';
	const value = new URLSearchParams(location.search).get('config');
	const filter = h('input', { class: 'field', type: 'search', placeholder: label, 'aria-label': label, value, oninput: () => show(all) });
	let all = [],
		edited = null; // the config as it was when its dialog was opened

	function make({ name }) {
		const onclick = () => {
			edited = all.find((c) => c.name === name);
			edit(edited);
		};
		return row(columns, [
			[name, h('span', { class: 'sub text' })],
			[h('span'), h('span', { class: 'note' })],
			null,
			h('button', { class: 'btn text', type: 'button', 'aria-label': `Change ${name}`, onclick }, 'Change'),
		]);
	}
	function update({ children: td }, c) {
		const doc = c.doc + (c.noEffect ? ` It has no effect: ${c.noEffect}.` : '');
		setText(td[0].lastChild, doc);
		Object.assign(setText(td[1].firstChild, withUnit(c.name, c.value)), { className: c.changed ? 'changed' : 'quiet', title: c.value });
		setText(td[1].lastChild, c.changed || '');
		setText(td[2], doc);
		td[3].firstChild.hidden = Boolean(c.readOnly);
		if (c.name !== edited?.name || c.value === edited.value) return;
		edited = null;
		td[0].scrollIntoView({ block: 'center' }); // its row may have moved
	}
	function show(configs) {
		all = configs;
		const text = filter.value.trim().toLowerCase();
		const rank = (c) => (c.readOnly ? 2 : 0) + (c.changed ? 0 : 3);
		const shown = all.filter((c) => `${c.name} ${c.doc}`.toLowerCase().includes(text));
		shown.sort((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1));
		list(body, shown, (c) => c.name, make, update);
		none.hidden = shown.length > 0 || !text;
		setQuery({ config: text });
	}
	return { tools: h('div', { class: 'tools' }, filter), el: h('div', {}, plainTable('Configs', columns, body), none), show };
}

/**
 * Reports whether a change can make the cluster delete records that it keeps now.
 * @param {string} name
 * @param {string} before
 * @param {string | undefined} after undefined: unknown
 */
function deletesRecords(name, before, after) {
	if (name === 'remote.storage.enable') return before === 'true' && after !== 'true';
	if (/(^|^log\.)cleanup\.policy$/.test(name)) return before !== after;
	if (!/(^|^log\.)retention\.(ms|bytes)$/.test(name)) return false;
	const limit = (x) => (Number(x) < 0 ? Infinity : Number(x));
	return !(limit(after) >= limit(before));
}

/** The configs that can elect a replica without all committed records, with the values that never do. */
const safeElections = new Map([
	['unclean.leader.election.enable', ['false']],
	['recovery.policy', ['wait-all', 'manual']],
]);

/**
 * Says what a change puts at risk, or returns '' if it needs no confirmation.
 * @type {(name: string, before: string, after: string | undefined) => string} after is undefined if it is unknown.
 */
function hazardOf(name, before, after) {
	if (deletesRecords(name, before, after)) return 'This can delete records, which cannot be undone.';
	const weakensConditions = name === 'append.conditions' && before !== 'off' && after !== before && after !== 'required';
	if (weakensConditions) return 'This weakens the conditional append: a fenced writer can append again.';
	if (name === 'append.conditions' && after === 'required' && before !== after) return 'Producers that send no expected offset will be rejected.';
	if (name === 'deletion.protection' && before === 'true' && after !== 'true') return 'The topic and its records can then be deleted.';
	const allowsUncleanElections = safeElections.has(name) && after !== before && !safeElections.get(name).includes(after);
	return allowsUncleanElections ? 'This allows unclean elections: a replica that lacks acknowledged records can become leader, and those records are lost.' : '';
}

/**
 * Opens the dialog for one config. A value of null removes the override.
 * @param {Config} config
 * @param {object} options
 * @param {string} options.title
 * @param {string} options.confirmation what the user must type if the change can lose records
 * @param {HTMLElement[]} [options.fields] further rows of the form
 * @param {() => string} [options.current] the most that a topic affected by the change keeps now, if that is not config.value
 * @param {() => {value?: string} | false} options.fallback what applies without the override; false: there is no override
 * @param {(value: string | null) => string} options.command
 * @param {(value: string | null) => Promise<void>} options.apply
 */
export function changeConfig(config, { title, confirmation, fields = [], current = () => config.value, fallback, command, apply }) {
	const { name } = config;
	const field = input({ value: typedForm(name, config.value) }),
		remove = h('input', { type: 'checkbox', id: 'remove' }),
		removeLabel = h('label', { class: 'check' }, remove, 'Remove the override'),
		meaning = h('p', { class: 'small quiet' }),
		sure = typedConfirmation(confirmation),
		hazard = h('p', { class: 'bad' }),
		warning = h('div', { class: 'stack', style: 'gap:var(--s2)' }, hazard, sure.el);
	const newValue = () => (remove.checked ? null : withoutUnit(name, field.value));
	const effective = () => (remove.checked ? fallback().value : newValue());
	confirm(title, {
		content: [
			h('p', { class: 'quiet' }, config.doc),
			h('div', { class: 'form' }, labelled('value', 'New value', field), fields, h('span'), h('div', {}, meaning, removeLabel)),
			warning,
		],
		command() {
			removeLabel.hidden = !fallback();
			remove.checked &&= !removeLabel.hidden;
			field.disabled = remove.checked;
			setText(meaning, ''); // it stays empty if the value is invalid
			const after = effective();
			setText(hazard, hazardOf(name, current(), after));
			warning.hidden = !hazard.textContent;
			const units = unitsOf(name) && !remove.checked ? ` Write it with a unit, such as ${unitsOf(name).examples}.` : '';
			setText(meaning, after === undefined ? '' : `It will be ${withUnit(name, after)}.${units}`);
			return command(newValue());
		},
		yes: 'Save',
		apply() {
			if (hazardOf(name, current(), effective())) sure.check();
			return apply(newValue());
		},
	});
}
