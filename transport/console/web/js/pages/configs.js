import { $, h, list, setText, setQuery, errorHandler } from '../dom.js';
import { select, labelled, quote, send } from '../change.js';
import { configTable, changeConfig } from '../config_table.js';
import { poll, subscribe } from '../source.js';

/** The Broker configs page: the effective values of one node. */
export function configs() {
	let chosen = new URLSearchParams(location.search).get('node');
	const table = configTable(edit),
		errorBox = h('div');
	const onchange = () => {
		chosen = node.value;
		setQuery({ node: chosen });
		table.show([]);
		poller.refresh();
	};
	const node = select([], { 'aria-label': 'Node', onchange });
	table.tools.append(node);
	$('#configs').append(table.tools, errorBox, table.el);
	setText($('#finding'), 'A node’s own value overrides the cluster’s, which overrides its configuration file.');
	subscribe((c) => {
		chosen ??= c.served.slice(1);
		list(node, c.nodes, (n) => n.id, (n) => h('option', { value: n.id, selected: String(n.id) === chosen }, n.name));
	});
	const origin = (c) => ({ node: `set for n${chosen}`, cluster: 'set for all nodes', static: 'from its configuration' })[c.source];
	const poller = poll(
		() => (chosen ? `nodes/${encodeURIComponent(chosen)}/configs` : null),
		{},
		(response) => table.show(response.configs.map((c) => ({ ...c, changed: origin(c) }))),
		{ every: 2, failed: errorHandler(errorBox) },
	);

	function edit(c) {
		const scope = select([['cluster', 'All nodes'], ...(c.clusterWide ? [] : [['node', `Only n${chosen}`]])]);
		if (c.source === 'node') scope.value = 'node';
		const forNode = () => scope.value === 'node';
		changeConfig(c, {
			title: `Change ${c.name}`,
			confirmation: c.name,
			fields: labelled('scope', 'For', scope),
			current: () => (forNode() || c.source === 'cluster' ? c.value : '-1'), // another node may keep any amount
			fallback: () => c.source === scope.value && {},
			command: (value) => `cordwood cluster config ${forNode() ? `--node ${chosen} ` : ''}${value === null ? `--unset ${c.name}` : quote(`${c.name}=${value}`)}`,
			async apply(value) {
				await send('PATCH', 'configs', { name: c.name, value, node: forNode() ? Number(chosen) : null });
				poller.refresh();
			},
		});
	}
}
