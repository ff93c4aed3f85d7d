// Three nodes with a lab, as `cordwood demo --stay` starts them, and something to look at. For measurements there are three more without one.
import { spawn, execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';

const run = promisify(execFile);
export const binary = `${process.env.ROOT}/bin/cordwood`;

/** Returns a function that runs a command line as a user would paste it, with input on its standard input. */
const shellWith = (env) => async (line, input = '') => {
	const running = run('bash', ['-c', line], { env: { ...env, PATH: `${process.env.ROOT}/bin:${env.PATH}` }, maxBuffer: 1 << 28 });
	running.child.stdin.on('error', () => {}).end(input); // a command need not read it
	return (await running).stdout;
};

/** Starts the nodes. Returns where the lab is, how to run commands against them, and how to end them. */
export async function start() {
	const demo = spawn(binary, ['demo', '--stay'], { stdio: ['ignore', 'pipe', 'inherit'] });
	const children = [];
	let said = '';
	const of = (pattern) => said.match(pattern)?.[1];
	await new Promise((done, fail) => {
		demo.stdout.on('data', (text) => {
			said += text;
			if (of(/ready for your programs: (\S+)/)) done();
		});
		demo.on('exit', (code) => fail(new Error(`the demo ended with ${code}:\n${said}`)));
	});
	demo.removeAllListeners('exit');
	const brokers = of(/ready for your programs: (\S+)/);
	const env = { ...process.env, CORDWOOD_BROKERS: brokers };
	return {
		lab: of(/break it in your browser: (\S+)\/lab\.html/),
		command: async (...args) => (await run(binary, args, { env, maxBuffer: 1 << 28 })).stdout,
		shell: shellWith(env),
		background: (...args) => children.push(spawn(binary, args, { env, stdio: 'ignore' })),
		async stop() {
			for (const c of children) c.kill();
			const ended = new Promise((done) => demo.on('exit', done));
			demo.kill('SIGTERM');
			await ended;
		},
	};
}

/** Starts three nodes of configs/local on other ports, for measurements: a lab's nodes always have work. */
export async function plain() {
	const dir = mkdtempSync(`${tmpdir()}/cordwood-console-`);
	const ended = [];
	const pids = [1, 2, 3].map((id) => {
		const settings = readFileSync(`${process.env.ROOT}/configs/local/n${id}.yaml`, 'utf8');
		mkdirSync(`${dir}/data`, { recursive: true });
		writeFileSync(`${dir}/n${id}.yaml`, settings.replace(/(?<=:)\d{4,5}/g, (port) => Number(port) + 1000));
		const node = spawn(binary, ['serve', '--config', `n${id}.yaml`], { cwd: dir, stdio: 'ignore' });
		ended.push(new Promise((done) => node.on('exit', done)));
		return node.pid;
	});
	const consoles = [9081, 9082, 9083].map((port) => `http://127.0.0.1:${port}`);
	const env = { ...process.env, CORDWOOD_BROKERS: '127.0.0.1:20092,127.0.0.1:30092,127.0.0.1:32092' };
	for (const at of consoles) await until(`${at} is ready`, () => fetch(`${at}/readyz`).then((r) => r.ok, () => false));
	return {
		consoles,
		command: async (...args) => (await run(binary, args, { env, maxBuffer: 1 << 28 })).stdout,
		/** What the nodes use: seconds of processor time so far, and MiB of memory now. */
		use() {
			const sum = { seconds: 0, memory: 0 };
			for (const pid of pids) {
				const stat = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^.*\) /, '').split(' ');
				sum.seconds += (Number(stat[11]) + Number(stat[12])) / 100;
				sum.memory += (Number(stat[21]) * 4096) / 2 ** 20;
			}
			return sum;
		},
		async stop() {
			for (const pid of pids) process.kill(pid, 'SIGTERM');
			await Promise.all(ended);
			rmSync(dir, { recursive: true });
		},
	};
}

async function freePorts(n) {
	const servers = Array.from({ length: n }, () => createServer().listen(0, '127.0.0.1'));
	await Promise.all(servers.map((s) => once(s, 'listening')));
	const ports = servers.map((s) => s.address().port);
	await Promise.all(servers.map((s) => once(s.close(), 'close')));
	return ports;
}

/** Starts one node that requires authentication and enforces ACLs. Commands run as its super user root, whose password is secret. */
export async function secured() {
	const dir = mkdtempSync(`${tmpdir()}/cordwood-console-`);
	const [internal, external, raft, gossip, http, registry] = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
	const at = (address) => ({ bind: address, advertise: address });
	const config = {
		node: { id: 1, data_dir: 'data' },
		cluster: { secret_file: 'secret' },
		listeners: { internal: at(internal), external: { ...at(external), login: { mechanisms: ['SCRAM-SHA-512'] } } },
		raft: { ...at(raft), voters: 1 },
		gossip: at(gossip),
		http: { bind: http },
		registry: { bind: registry },
		storage: { disk_stop: '64MiB' },
		access: { mode: 'enforce', first_user_file: 'root' },
	};
	const files = { 'node.yaml': JSON.stringify(config), secret: 'shared by the nodes', root: 'root:secret' };
	for (const [name, text] of Object.entries(files)) writeFileSync(`${dir}/${name}`, text, { mode: 0o600 });
	const node = spawn(binary, ['serve', '--config', 'node.yaml'], { cwd: dir, stdio: ['ignore', 'ignore', 'pipe'] });
	const ended = once(node, 'exit');
	let log = '';
	node.stderr.on('data', (text) => (log += text));
	const stop = async () => {
		node.kill('SIGTERM');
		await ended;
		rmSync(dir, { recursive: true });
	};
	await until('the node is ready', () => fetch(`http://${http}/readyz`).then((r) => r.ok, () => false)).catch(async (e) => {
		await stop();
		throw new Error(`${e.message}:\n${log}`);
	});
	const env = { ...process.env, CORDWOOD_BROKERS: external, CORDWOOD_USER: 'root', CORDWOOD_PASSWORD: 'secret', SCHEMA_REGISTRY_URL: `http://${registry}` };
	return { url: `http://root:secret@${http}`, urlOf: (user) => `http://${user}:secret@${http}`, shell: shellWith(env), stop };
}

/** Waits until fn returns something true, and returns that. */
export async function until(what, fn, seconds = 30) {
	const end = Date.now() + seconds * 1000;
	for (;;) {
		const value = await fn();
		if (value) return value;
		if (Date.now() > end) throw new Error(`not within ${seconds} s: ${what}`);
		await new Promise((done) => setTimeout(done, 50));
	}
}
