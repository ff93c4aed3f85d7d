import { $, h, setText, attr, setQuery, cmd, pips, statusIcon, setStatus, list, segmented, placeholder, errorView, errorHandler } from '../dom.js';
import { bytes, int, short, timestamp, orDash, span, lagOf } from '../format.js';
import { chart } from '../chart.js';
import { latencyTable } from '../latency.js';
import { safety } from '../safety.js';
import { plainTable, row, csvButton, sortable } from '../table.js';
import { commandLine, quote, send } from '../change.js';
import { configTable, changeConfig } from '../config_table.js';
import { addPartitions, changeReplication, movePartition, cancelMove } from '../placement_changes.js';
import { tabbed } from '../tabs.js';
import { emptyTopic, deleteTopic } from '../topic_changes.js';
import { withUnit } from '../units.js';
import { messagesTab } from './messages.js';
import { writeTab } from './write.js';
import { request, poll, requestWithRetry, onTick, subscribe, topicsVersion } from '../source.js';

const tabs = {
	safety: ['Safety', safetyTab],
	messages: ['Messages', messagesTab],
	partitions: ['Partitions', partitionsTab],
	groups: ['Groups', groupsTab],
	configuration: ['Configuration', configurationTab],
	history: ['History', historyTab],
	write: ['Produce', writeTab],
};

/** Says how long a topic keeps records, and what protects them. */
function keeps(settings) {
	const value = (name) => settings.find((s) => s.name === name)?.value ?? '';
	const [time, size] = ['retention.ms', 'retention.bytes'].map((name) => withUnit(name, value(name)));
	const limits = [time !== 'unlimited' && time, size !== 'unlimited' && `${size} per partition`].filter(Boolean);
	const policy = value('cleanup.policy');
	const retention = (policy.includes('delete') && limits.join(' or ')) || 'unlimited';
	return [
		`Retention: ${retention}${policy.includes('compact') ? ', compacted' : ''}.`,
		`Deletion protection: ${value('deletion.protection') === 'true' ? 'on' : 'off'}.`,
		`Append conditions: ${value('append.conditions')}.`,
	].join(' ');
}

export async function topic() {
	const name = new URLSearchParams(location.search).get('name') || '';
	document.title = `${name} · Cordwood`;
	setText($('#name'), name);
	const path = `topics/${encodeURIComponent(name)}`;
	const panel = $('#panel');
	const showError = (e) =>
		panel.replaceChildren(
			e.problem === 'unknown' ? placeholder(`There is no topic ${name}`, 'It was deleted, or you are not authorized to describe it.', h('a', { href: 'topics.html' }, 'All topics')) : errorView(e),
		);
	let topicInfo;
	try {
		topicInfo = await requestWithRetry(path, {}, showError);
	} catch (e) {
		showError(e);
		return;
	}
	topicInfo.path = path;
	let closeTab = () => {};
	const meaning = () => {
		const when = { quorum: 'once a majority of its replicas has it', isr: 'once every in-sync replica has it' }[topicInfo.rule] || 'once both commit rules are met';
		setText($('#meaning'), `A record is acknowledged ${when}, ${topicInfo.durability === 'disk' ? 'on disk' : 'in memory'}.`);
		setText($('#keeps'), topicInfo.configsHidden ? '' : keeps(topicInfo.settings));
		setText($('#read-only'), `Read-only: ${topicInfo.readOnly}.`).hidden = !topicInfo.readOnly;
	};
	meaning();
	const showSize = (size) => {
		const local = `${orDash(size?.bytes, bytes)}, all replicas ${orDash(size?.replicated, bytes)}`,
			remote = topicInfo.partitions.reduce((sum, p) => sum + (p.tiers?.remoteBytes ?? 0), 0);
		setText($('#size'), topicInfo.partitions.some((p) => p.tiers) ? `Local size ${local}, object store ${bytes(remote)}` : `Size ${local}`);
	};
	poll('sizes', {}, ({ topics }) => showSize(topics[name]), { every: 5, failed: (e) => e && showSize() });
	topicInfo.refresh = async () => {
		Object.assign(topicInfo, { readOnly: '', configsHidden: false }, await request(path));
		meaning();
		topicInfo.changed?.();
	};
	let revision = null,
		nextRefresh = 0;
	onTick((c) => {
		revision ??= topicsVersion(c);
		if (topicsVersion(c) === revision || Date.now() < nextRefresh) return;
		revision = topicsVersion(c);
		nextRefresh = Date.now() + 5000; // rate limit: an unhealthy cluster changes constantly
		topicInfo.refresh().catch((e) => {
			if (e.problem !== 'unknown') {
				revision = -1; // retry
				return;
			}
			closeTab();
			showError(e);
		});
	});

	closeTab = tabbed(tabs, (render) => {
		topicInfo.changed = null;
		return render(panel, topicInfo);
	});
}

function safetyTab(panel, topicInfo) {
	const diagram = safety(topicInfo.name);
	const states = { '': '', bad: ', offline', risk: ', one in-sync replica' };
	const urgency = (p) => (!p.leader ? 'bad' : p.inSync.length === 1 && p.replicas.length > 1 ? 'risk' : '');
	let chosen = 0;
	const choose = h('div', { class: 'parts', role: 'group', 'aria-label': 'Partition' });
	const draw = () =>
		list(
			choose,
			topicInfo.partitions,
			(p) => p.id,
			(p) => h('button', { type: 'button', onclick: () => pick(p.id) }, p.id),
			(b, p) => {
				b.className = urgency(p);
				attr(b, 'title', `Partition ${p.id}${states[urgency(p)]}`);
				attr(b, 'aria-label', `Partition ${p.id}${states[urgency(p)]}`);
				attr(b, 'aria-pressed', String(p.id === chosen));
			},
		);
	const pick = (id) => {
		chosen = id;
		draw();
		diagram.show(id);
	};
	topicInfo.changed = draw;
	panel.append(h('div', { class: 'tools' }, h('span', { class: 'quiet small' }, 'Partition'), choose), diagram.el);
	const firstWith = (level) => topicInfo.partitions.find((p) => urgency(p) === level);
	pick((firstWith('bad') ?? firstWith('risk'))?.id ?? 0); // a healthy partition would hide the topic's trouble
	const stop = topicInfo.copies > 1 ? latencySection(panel, topicInfo) : () => {};
	return () => {
		diagram.stop();
		stop();
	};
}

function latencySection(panel, topicInfo) {
	const title = h('h2', {}, 'Commit latency'),
		table = latencyTable(title);
	panel.append(h('section', { class: 'section', style: 'margin-top:var(--s7)' }, h('header', { class: 'finding' }, title), table.el));
	return poll(`${topicInfo.path}/latency`, {}, table.update, { every: 3 }).stop;
}

function replicasByNode() {
	const columns = ['Node', 'Replicas|num', 'Leaders|num', 'Partitions|wrap quiet opt', 'Out of sync|wrap'],
		body = h('tbody');
	const ids = (partitions) => partitions.slice(0, 20).map((p) => p.id).join(', ') + (partitions.length > 20 ? ` and ${int(partitions.length - 20)} more` : '');
	const show = (partitions) =>
		list(
			body,
			[...new Set(partitions.flatMap((p) => p.replicas))].sort((a, b) => a.slice(1) - b.slice(1)),
			(name) => name,
			(name) => row(columns, [h('a', { class: 'rowlink', href: `node.html?id=${name.slice(1)}` }, name)]),
			({ children: td }, name) => {
				const hosted = partitions.filter((p) => p.replicas.includes(name));
				setText(td[1], int(hosted.length));
				setText(td[2], int(hosted.filter((p) => p.leader === name).length));
				setText(td[3], ids(hosted));
				setText(td[4], ids(hosted.filter((p) => !p.leader || !p.inSync.includes(name))) || 'none');
			},
		);
	const el = h('section', { style: 'margin-bottom:var(--s6)' }, h('h2', {}, 'Replicas by node'), plainTable('Replicas by node', columns, body));
	return { el, show };
}

/**
 * Shows where the records of a tiered topic are. It stays hidden for other topics.
 * @returns {{el: HTMLElement, show: (partitions: object[]) => void}}
 */
function tiersTable() {
	const columns = ['Partition', 'In the object store|mono', 'Size|num', 'Objects|num opt', 'Local log starts|wrap quiet opt', 'Only in the object store|mono wrap'],
		body = h('tbody');
	const range = (from, end) => (end > from ? `${int(from)} – ${int(end - 1)}` : 'none');
	const onlyRemote = ({ logStartOffset: start, remoteEndOffset: end, onlyRemoteEndOffset: only }) => {
		if (only < 0) return 'unknown';
		return only > end ? `${range(start, end)}; ${range(end, only)} are in neither tier` : range(start, only);
	};
	const el = h('section', { hidden: true, style: 'margin-top:var(--s5)' }, h('h2', {}, 'Tiered storage'), plainTable('Tiered storage', columns, body));
	const show = (partitions) => {
		const tiered = partitions.filter((p) => p.tiers);
		el.hidden = !tiered.length;
		list(
			body,
			tiered,
			(p) => p.id,
			(p) => row(columns, [p.id]),
			({ children: td }, { tiers }) => {
				const starts = Object.entries(tiers.localStartOffsets).map(([node, offset]) => `n${node} ${int(offset)}`);
				setText(td[1], range(tiers.logStartOffset, tiers.remoteEndOffset));
				setText(td[2], bytes(tiers.remoteBytes));
				setText(td[3], int(tiers.objects));
				setText(td[4], starts.join('; ') || '–');
				setText(td[5], onlyRemote(tiers));
			},
		);
	};
	return { el, show };
}

/**
 * Shows the replicas that are catching up. It stays hidden while there are none.
 * @returns {{el: HTMLElement, show: (partitions: object[]) => void}}
 */
function catchUpsTable() {
	const columns = ['Partition', 'Node', 'Remaining|num', 'Rate|num', 'Limit|wrap'],
		body = h('tbody'),
		advice = h('div');
	const el = h('section', { hidden: true, style: 'margin-bottom:var(--s6)' }, h('h2', {}, 'Catching up'), plainTable('Catching up', columns, body), advice);
	const show = (partitions) => {
		const catchUps = partitions.flatMap((p) => (p.catchUps ?? []).map((c) => ({ ...c, partition: p.id })));
		el.hidden = !catchUps.length;
		list(
			body,
			catchUps,
			(c) => `${c.partition} ${c.node}`,
			(c) => row(columns, [c.partition, c.node]),
			({ children: td }, c) => {
				setText(td[2], c.remainingBytes < 0 ? 'unknown' : bytes(c.remainingBytes));
				setText(td[3], c.rate < 0 ? 'unknown' : `${bytes(c.rate)}/s`);
				setText(td[4], c.command ? `${c.limit}; writes wait for this replica` : c.limit);
			},
		);
		list(
			advice,
			[...new Set(catchUps.map((c) => c.command).filter(Boolean))],
			(command) => command,
			(command) => h('div', {}, h('p', {}, 'Lift the throttle to restore writes:'), cmd(command)),
			() => {},
		);
	};
	return { el, show };
}

function partitionsTab(panel, topicInfo) {
	const body = h('tbody');
	const blockers = h('ul', { class: 'quiet', style: 'overflow-wrap:anywhere' });
	const transactions = h('section', { hidden: true, style: 'margin-top:var(--s5)' }, h('h2', {}, 'Open transactions'), blockers);
	let last = [];
	const columns = ['Partition', 'Leader|wrap', 'ISR|wrap', 'Replicas|opt', 'Log start|num opt quiet', 'High watermark|num', 'Max replica lag|num opt', 'Leader epoch|num opt quiet', '_Move|num'];
	const table = plainTable('Partitions', columns, body);
	const order = sortable(
		table,
		{ Partition: (p) => p.id, Leader: (p) => p.leader, ISR: (p) => p.inSync.length, 'High watermark': (p) => p.high, 'Max replica lag': (p) => p.behind },
		(p) => p.id,
		() => draw(last),
	);
	const byNode = replicasByNode(),
		catchUps = catchUpsTable(),
		tiers = tiersTable();
	const refresh = () => poller.refresh();
	const button = (text, open) => h('button', { class: 'btn', type: 'button', onclick: () => open(topicInfo, refresh) }, text);
	const replicationButton = button('Change replication factor', changeReplication);
	replicationButton.hidden = true; // placing replicas needs the list of nodes, which a restricted user never gets
	function moveButton({ id }) {
		const onclick = () => {
			const partition = last.find((p) => p.id === id);
			(partition.target ? cancelMove : movePartition)(topicInfo, partition, refresh);
		};
		return h('button', { class: 'btn text', type: 'button', onclick });
	}
	panel.append(
		byNode.el,
		catchUps.el,
		h(
			'div',
			{ class: 'tools' },
			h('h2', {}, 'Partitions'),
			h(
				'span',
				{ class: 'end tools' },
				button('Add partitions', addPartitions),
				replicationButton,
				csvButton(`${topicInfo.name}-partitions.csv`, () => [
					['partition', 'leader', 'replicas', 'inSync', 'first', 'highWatermark', 'furthestBehind', 'epoch'],
					...last.map((p) => [p.id, p.leader, p.replicas.join(' '), p.inSync.join(' '), p.start, p.high, p.behind, p.epoch]),
				]),
			),
		),
		table,
		tiers.el,
		transactions,
	);
	const draw = (partitions) =>
		list(
			body,
			order(partitions),
			(p) => p.id,
			(p) => row(columns, [p.id, ...Array(columns.length - 2), moveButton(p)]),
			(el, p) => {
				const td = el.children;
				const offline = p.waitsFor ? ` offline: waits for ${p.waitsFor}` : ' offline';
				if (td[1].dataset.now !== (p.leader || offline)) {
					td[1].dataset.now = p.leader || offline;
					td[1].replaceChildren(...(p.leader ? [p.leader] : [statusIcon('bad'), offline]));
				}
				const now = p.replicas.map((r) => (p.inSync.includes(r) ? '' : 'late'));
				if (td[2].dataset.now !== now.join() + p.changing) {
					td[2].dataset.now = now.join() + p.changing;
					td[2].replaceChildren(pips(now), `${p.inSync.length} of ${p.replicas.length}${p.changing ? `, ${p.changing}` : ''}`);
				}
				setText(td[3], p.replicas.join(', ') + (p.target ? ` → ${p.target.join(', ')}` : ''));
				setText(td[4], p.start < 0 ? '–' : int(p.start));
				setText(td[5], p.high < 0 ? '–' : int(p.high));
				setText(td[6], p.furthest ? `${p.furthest}, ${short(p.behind)}` : '–');
				setText(td[7], p.epoch);
				const action = p.target ? 'Cancel move' : 'Move';
				attr(setText(td[8].firstChild, action), 'aria-label', `${action}: partition ${p.id}`);
				td[8].firstChild.hidden = replicationButton.hidden;
			},
		);
	const poller = poll(
		topicInfo.path,
		{},
		({ partitions }) => {
			last = partitions;
			topicInfo.partitions = partitions;
			draw(partitions);
			byNode.show(partitions);
			catchUps.show(partitions);
			tiers.show(partitions);
			const blocked = partitions.filter((p) => p.blocker);
			transactions.hidden = !blocked.length;
			list(
				blockers,
				blocked,
				(p) => p.id,
				() => h('li'),
				(el, p) => setText(el, p.blocker),
			);
		},
		{ every: 2 },
	);
	const unsubscribe = subscribe(() => {
		if (!replicationButton.hidden) return;
		replicationButton.hidden = false;
		draw(last);
	});
	return () => {
		poller.stop();
		unsubscribe();
	};
}

function groupsTab(panel, topicInfo) {
	const columns = ['Group', 'State', 'Members|num opt', 'Lag, all topics|num', 'Time lag|num opt'],
		body = h('tbody'),
		table = plainTable('Groups that read this topic', columns, body),
		errorBox = h('div'),
		warnings = h('p', { class: 'wait' }),
		order = sortable(
			table,
			{ Group: (g) => g.name, Members: (g) => g.members, 'Lag, all topics': (g) => g.lag, 'Time lag': (g) => g.seconds },
			(g) => g.name,
			() => draw(),
		),
		none = placeholder('No group reads this topic', 'Consumers without a group are not known to the cluster.', cmd(commandLine('consume', [topicInfo.name], '-g billing'))),
		box = h('div');
	let consumers = [];
	const draw = () =>
		list(
			body,
			order(consumers),
			(g) => g.name,
			(g) => row(columns, [h('a', { class: 'rowlink', href: `groups.html?name=${encodeURIComponent(g.name)}` }, g.name), [statusIcon(g.level), ' ', h('span')]]),
			(el, g) => {
				const td = el.children;
				setStatus(td[1].firstChild, g.level);
				setText(td[1].lastChild, g.says);
				setText(td[2], int(g.members));
				setText(td[3], lagOf(g));
				setText(td[4], orDash(g.seconds, (x) => (x < 1 ? '–' : span(x))));
			},
		);
	panel.append(errorBox, warnings, box);
	return poll(
		'groups',
		{},
		({ groups, more, missing }) => {
			setText(warnings, more || missing.length ? `The list is incomplete. ${missing.join('. ')}` : '');
			consumers = groups.filter((g) => g.topics.includes(topicInfo.name));
			const shown = consumers.length ? table : none;
			if (box.firstChild !== shown) box.replaceChildren(shown);
			draw();
		},
		{ every: 2, failed: errorHandler(errorBox) },
	).stop;
}

function configurationTab(panel, topicInfo) {
	const danger = (text, open) => h('button', { class: 'btn danger', type: 'button', onclick: () => open(topicInfo) }, text);
	const deletions = [danger('Empty this topic', emptyTopic), danger('Delete this topic', deleteTopic)];
	if (topicInfo.configsHidden) {
		const denial = placeholder('Not authorized', 'The configs need DescribeConfigs on the topic. An administrator can add the ACL:');
		panel.append(denial, h('div', { class: 'tools' }, deletions));
		return onTick(({ user }) => {
			if ($('.cmd', denial)) return;
			denial.append(cmd(commandLine('acl add', [], `--user ${quote(user)}`, '--operation describe-configs', `--topic ${quote(topicInfo.name)}`)));
		});
	}
	const edit = (s) =>
		changeConfig(s, {
			title: `Change ${s.name} of ${topicInfo.name}`,
			confirmation: topicInfo.name,
			fallback: () => s.overridden && { value: s.default },
			command: (value) => commandLine('topic alter', [topicInfo.name], value === null ? `--delete-config ${s.name}` : `-c ${quote(`${s.name}=${value}`)}`),
			async apply(value) {
				await send('PATCH', `${topicInfo.path}/settings`, { name: s.name, value });
				await topicInfo.refresh();
			},
		});
	const table = configTable(edit),
		promise = h('ul', { class: 'quiet', style: 'margin-bottom:var(--s5)' });
	topicInfo.changed = () => {
		promise.replaceChildren(...topicInfo.promise.map((x) => h('li', {}, x.replace(/\s{2,}/, ': '))));
		table.show(topicInfo.settings.map((s) => ({ ...s, changed: s.value !== s.default && `default ${withUnit(s.name, s.default)}` })));
	};
	topicInfo.changed();
	table.tools.append(h('span', { class: 'end' }), ...deletions);
	panel.append(promise, table.tools, table.el);
}

function historyTab(panel, topicInfo) {
	const kinds = { all: 'All', leaders: 'Elections', isr: 'ISR', settings: 'Settings' };
	let range = new URLSearchParams(location.search).get('range') === '24h' ? '24h' : '15m';
	const title = h('h2', {}, 'Records per second');
	topicInfo.written ??= { t: [], written: [] };
	const flow = (topicInfo.flow ??= chart({
		label: 'Records written per second',
		data: () => topicInfo.written,
		format: (x) => short(x),
		seconds: 1440,
		lines: [{ key: 'written', name: 'produced', color: '--series-1', width: 2 }],
	}));
	const ranges = segmented(
		'Time range',
		[
			['15m', '15 min'],
			['24h', '24 h'],
		],
		() => range,
		(id) => {
			range = id;
			setQuery({ range: id === '24h' && id });
			poller.refresh();
		},
	);
	const plot = ({ first, step, written }) => {
		const skipped = Math.max(0, Math.min(written.findIndex((x) => x !== null), written.length - 6)); // steps before the nodes began
		const rates = written.slice(skipped);
		topicInfo.written = { t: rates.map((_, i) => first + (skipped + i) * step), written: rates };
		const most = Math.max(0, ...rates.filter((x) => x !== null));
		setText(title, rates.every((x) => x === null) ? 'No history yet (24 h is kept for the busiest topics only)' : most ? `Up to ${short(most)} records per second` : 'Nothing was written');
		flow.update();
	};
	const of = (c) => (/^leader |leader \S+ →/.test(c.text) ? 'leaders' : /in.sync|ISR/.test(c.text) ? 'isr' : 'settings');
	let kind = 'all',
		changes = [];
	const events = h('ol', { class: 'events past' }),
		errorBox = h('div');
	const which = (p) => (p.length === topicInfo.partitions.length ? 'All partitions' : `${p.length > 1 ? 'Partitions' : 'Partition'} ${p.join(', ')}`);
	const draw = () => {
		const some = changes.filter((c) => kind === 'all' || of(c) === kind);
		events.replaceChildren(
			...(some.length
				? some.map((c) =>
						h(
							'li',
							{},
							h('time', {}, c.at ? timestamp(c.at) : 'earlier'),
							statusIcon(c.level),
							h('div', {}, h('b', {}, which(c.partitions)), h('p', { class: 'quiet' }, c.text)),
						),
					)
				: [h('li', { class: 'quiet', style: 'display:block' }, 'No matching changes.')]),
		);
	};
	panel.append(
		h('section', { class: 'section' }, h('header', { class: 'finding' }, h('div', { class: 'finding-row' }, title, ranges), flow.legend), flow.el),
		h(
			'div',
			{ class: 'tools' },
			segmented(
				'Show',
				Object.entries(kinds),
				() => kind,
				(id) => {
					kind = id;
					draw();
				},
			),
			h('span', { class: 'end' }, 'Each node keeps the newest twenty changes of a partition'),
		),
		errorBox,
		events,
	);
	const poller = poll(
		`${topicInfo.path}/past`,
		() => ({ range }),
		(response) => {
			plot(response);
			if (JSON.stringify(response.changes) === JSON.stringify(changes) && changes.length) return;
			({ changes } = response);
			draw();
		},
		{ every: 5, failed: errorHandler(errorBox) },
	);
	return poller.stop;
}
