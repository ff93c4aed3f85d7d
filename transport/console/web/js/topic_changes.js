// Dialogs that create, empty and delete topics.
import { h } from './dom.js';
import { confirm, input, select, labelled, typedConfirmation, quote, send } from './change.js';
import { request } from './source.js';

export function createTopic(done) {
	const name = input({ id: 'new-name', required: true }),
		partitions = input({ id: 'new-partitions', type: 'number', min: 1, value: 3 }),
		rule = h('select', { class: 'field', id: 'new-rule' }, h('option', {}, 'isr'), h('option', {}, 'quorum'));
	confirm('New topic', {
		content: h(
			'div',
			{ class: 'form' },
			h('label', { for: 'new-name' }, 'Name'),
			name,
			h('label', { for: 'new-partitions' }, 'Partitions'),
			partitions,
			h('label', { for: 'new-rule' }, 'Commit rule'),
			rule,
		),
		command: () => `cordwood topic create ${quote(name.value || 'NAME')} --partitions ${partitions.value || 1} --commit ${rule.value}`,
		yes: 'Create',
		apply: async () => {
			await request(
				'topics',
				{},
				{ method: 'POST', body: { name: name.value, partitions: Number(partitions.value), settings: { 'commit.rule': rule.value } } },
			);
			done();
		},
	});
}

/** @param {{name: string, path: string, partitions: {id: number}[]}} topicInfo */
export function emptyTopic(topicInfo) {
	const { name, path, partitions } = topicInfo;
	const partition = select([['', 'All partitions'], ...partitions.map((p) => [p.id, `Partition ${p.id}`])]),
		sure = typedConfirmation(name);
	confirm(`Delete the records of ${name}?`, {
		content: [
			h('p', { class: 'quiet' }, 'This cannot be undone, and includes records that no group has read. The topic, its configs and its offsets stay.'),
			h('div', { class: 'form' }, labelled('partition', 'Delete in', partition)),
			sure.el,
		],
		command: () => `cordwood topic delete-records ${quote(partition.value ? `${name}/${partition.value}` : name)} --before end`,
		yes: 'Delete records',
		danger: true,
		apply: async () => {
			sure.check();
			await request(`${path}/records`, { partition: partition.value }, { method: 'DELETE' });
			location.hash = 'partitions';
		},
	});
}

/** @param {{name: string, path: string}} topicInfo */
export function deleteTopic({ name, path }) {
	const sure = typedConfirmation(name);
	confirm(`Delete ${name} and all its records?`, {
		content: [h('p', { class: 'quiet' }, 'This cannot be undone. Consumers of the topic will fail.'), sure.el],
		command: () => `cordwood topic delete ${quote(name)}`,
		yes: 'Delete',
		danger: true,
		apply: async () => {
			sure.check();
			await send('DELETE', path);
			location.href = 'topics.html';
		},
	});
}
