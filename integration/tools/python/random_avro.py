"""Random Avro schemas, each with a function that makes random values of it."""

import struct
import uuid
from collections import namedtuple
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal

# One value: as the deserializer returns it, and in the two forms of JSON.
Value = namedtuple("Value", "python raw readable")
# branch is the type's name in a union.
Type = namedtuple("Type", "schema branch make")

EPOCH = datetime(1970, 1, 1)


def same(value):
    return Value(value, value, value)


def random_text(rng):
    return "".join(rng.choices('ab "\\/\n\x00\x7f<ü€\u2028\ufffd😀', k=rng.randrange(8)))


def random_integer(rng, low, high):
    """Prefers the limits, and numbers around the powers of two."""
    near_power = rng.choice([-1, 1]) * (1 << rng.randrange(high.bit_length() + 1)) + rng.randint(-1, 1)
    return rng.choice([low, high, rng.randint(low, high), min(max(near_power, low), high)])


def random_float(rng, code):
    number = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
    return number if abs(number) < float("inf") else 0.5


class Generator:
    def __init__(self, rng, form):
        self.rng, self.form = rng, form
        self.names = 0

    def name(self):
        self.names += 1
        return f"{self.rng.choice(['shop', 'shop.eu'])}.T{self.names}"

    def any(self, depth):
        simple = [self.primitive, self.binary, self.decimal, self.time, self.uuid, self.enum]
        nested = [self.record, self.array, self.map, self.union, self.union]
        return self.rng.choice(simple + (nested if depth else []))(depth - 1)

    def primitive(self, _):
        rng = self.rng
        kind, make = rng.choice([
            ("boolean", lambda: rng.random() < 0.5),
            ("int", lambda: random_integer(rng, -(2**31), 2**31 - 1)),
            ("long", lambda: random_integer(rng, -(2**63), 2**63 - 1)),
            ("float", lambda: random_float(rng, "f")),
            ("double", lambda: random_float(rng, "d")),
            ("string", lambda: random_text(rng)),
        ])
        return Type(kind, kind, lambda: same(make()))

    def carrier(self, size, **attributes):
        """Returns the schema and the branch name of bytes or of a fixed type, and the latter's size."""
        if self.rng.random() < 0.5:
            return {"type": "bytes", **attributes}, "bytes", None
        name = self.name()
        return {"type": "fixed", "name": name, "size": size, **attributes}, name, size

    def binary(self, _):
        schema, branch, size = self.carrier(self.rng.randint(1, 5))

        def make():
            data = self.rng.randbytes(size or self.rng.randrange(5))
            return Value(data, data.decode("latin-1"), data.decode("latin-1"))

        return Type(schema, branch, make)

    def decimal(self, _):
        precision = self.rng.randint(1, 38)
        scale = self.rng.randint(0, precision)
        schema, branch, size = self.carrier(precision // 2 + 1, logicalType="decimal", precision=precision, scale=scale)

        def make():
            unscaled = random_integer(self.rng, 1 - 10**precision, 10**precision - 1)
            number = Decimal(f"{unscaled}e-{scale}")
            data = unscaled.to_bytes(size or unscaled.bit_length() // 8 + 1, "big", signed=True)
            return Value(number, data.decode("latin-1"), f"{number:f}")

        return Type(schema, branch, make)

    def time(self, _):
        unit, per_second = self.rng.choice([("millis", 10**3), ("micros", 10**6)])
        first, last = -62_135_000_000 * per_second, 253_402_000_000 * per_second
        zone = timezone(timedelta(minutes=self.rng.choice([0, 330, -480])))

        def moment(count):
            return EPOCH + timedelta(microseconds=count * 10**6 // per_second)

        kind, logical, low, high, convert = self.rng.choice([
            ("int", "date", -719_162, 2_932_896, lambda n: date(1970, 1, 1) + timedelta(n)),
            ("int" if unit == "millis" else "long", f"time-{unit}", 0, 86_400 * per_second - 1, lambda n: moment(n).time()),
            ("long", f"timestamp-{unit}", first, last, lambda n: moment(n).replace(tzinfo=timezone.utc).astimezone(zone)),
            ("long", f"local-timestamp-{unit}", first, last, moment),
        ])

        def make():
            count = random_integer(self.rng, low, high)
            return Value(convert(count), count, convert(count).isoformat())

        return Type({"type": kind, "logicalType": logical}, kind, make)

    def uuid(self, _):
        def make():
            value = uuid.UUID(bytes=self.rng.randbytes(16))
            return Value(value, str(value), str(value))

        return Type({"type": "string", "logicalType": "uuid"}, "string", make)

    def enum(self, _):
        name, symbols = self.name(), ["A", "B", "C"]
        return Type({"type": "enum", "name": name, "symbols": symbols}, name, lambda: same(self.rng.choice(symbols)))

    def array(self, depth):
        item = self.any(depth)

        def make():
            values = [item.make() for _ in range(self.rng.randrange(4))]
            return Value(*([value[form] for value in values] for form in range(3)))

        return Type({"type": "array", "items": item.schema}, "array", make)

    def map(self, depth):
        item = self.any(depth)

        def make():
            return as_object({random_text(self.rng): item.make() for _ in range(self.rng.randrange(4))})

        return Type({"type": "map", "values": item.schema}, "map", make)

    def record(self, depth, size=None):
        name = self.name()
        fields = {f"f{i}": self.any(depth) for i in range(size or self.rng.randrange(4))}
        schema = {"type": "record", "name": name, "fields": [{"name": n, "type": t.schema} for n, t in fields.items()]}
        default = random_integer(self.rng, -(2**63), 2**63 - 1)
        schema["fields"].append({"name": "omitted", "type": "long", "default": default})

        def make():
            value = as_object({n: t.make() for n, t in fields.items()})
            value.python["omitted"] = default
            return value

        return Type(schema, name, make)

    def union(self, depth):
        drawn = [self.any(depth) for _ in range(self.rng.randint(1, 4))]
        if self.form == "raw":  # there a wrapper may also be a map, which produce refuses to decide
            drawn = [t for t in drawn if t.branch != "map"]
        branches = list({t.branch: t for t in drawn if t.branch}.values()) + [Type("null", "null", lambda: same(None))]
        self.rng.shuffle(branches)

        def make():
            chosen = self.rng.choice(branches)
            value = chosen.make()
            if chosen.branch == "null" or len(branches) == 2 and self.rng.random() < 0.5:
                return value
            return Value(value.python, {chosen.branch: value.raw}, {chosen.branch: value.readable})

        return Type([t.schema for t in branches], None, make)


def as_object(members):
    return Value(*({name: value[form] for name, value in members.items()} for form in range(3)))
