// Config values with units. The arithmetic is in BigInt, because a config may be as large as 2^63-1.

const sizes = { TiB: 1n << 40n, GiB: 1n << 30n, MiB: 1n << 20n, KiB: 1n << 10n, B: 1n };
const durations = { d: 86_400_000n, h: 3_600_000n, min: 60_000n, s: 1000n, ms: 1n };
const unlimited = 2n ** 63n - 1n;

/** @type {(name: string) => {units: Object<string, bigint>, examples: string, per?: string} | undefined} */
export function unitsOf(name) {
	if (/(bytes\.per\.second|throttled\.rate|_byte_rate)$/.test(name)) return { units: sizes, examples: '512KiB or 10MiB', per: '/s' };
	if (/\.bytes$/.test(name)) return { units: sizes, examples: '512MiB or 1.5GiB' };
	if (/\.ms$/.test(name)) return { units: durations, examples: '30s, 15min, 12h or 7d' };
	return undefined;
}

/**
 * Writes a value in the largest unit that holds it exactly: 7 d, 1 GiB, 1,048,588 B.
 * @type {(name: string, value: string) => string}
 */
export function withUnit(name, value) {
	const kind = unitsOf(name);
	if (!kind || !/^-?\d+$/.test(value)) return value || 'empty';
	const n = BigInt(value);
	if (n === unlimited || (n === -1n && /(^|^log\.)retention\./.test(name))) return 'unlimited';
	if (n <= 0n) return value;
	const [unit, size] = Object.entries(kind.units).find(([, x]) => n % x === 0n);
	return `${(n / size).toLocaleString('en-US')}\u00a0${unit}${kind.per || ''}`;
}

/**
 * Converts text such as 7d to the plain number that the cluster expects. Text without a unit is left for the cluster to validate.
 * @type {(name: string, text: string) => string}
 */
export function withoutUnit(name, text) {
	const kind = unitsOf(name),
		parts = text.trim().match(/^(\d+)(?:\.(\d+))?\s*([a-z]+)$/i);
	if (!kind || !parts) return text;
	const [, whole, fraction = '', unit] = parts;
	const spelling = unit === 'm' ? 'min' : unit;
	if (!Object.hasOwn(kind.units, spelling)) throw new Error(`Unknown unit ${unit}: write for example ${kind.examples}.`);
	const scaled = BigInt(whole + fraction) * kind.units[spelling],
		divisor = 10n ** BigInt(fraction.length);
	return String(scaled / divisor);
}
