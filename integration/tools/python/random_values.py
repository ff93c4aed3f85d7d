"""Writes random values of each schema format with cordwood produce, and requires that Confluent's deserializers read the same.

random_values.py BINARY SEEDS REGISTRY DIRECTORY SEED

Every batch is also printed with consume --decode and written again, which must give the same values.
"""

import importlib
import json
import random
import subprocess
import sys
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format

sys.dont_write_bytecode = True  # or the import leaves a cache among the sources
from random_avro import Generator, random_float, random_integer, random_text

TOPIC = "values"
AVRO_SCHEMAS = 50
BATCH = 40
PLAIN = {"subject.name.strategy.type": "TOPIC"}

MONEY_PROTO = """syntax = "proto3"; package shop;
message Money { sint64 cents = 1; string currency_code = 2; }"""
ORDER_PROTO = """syntax = "proto3"; package shop;
import "money.proto"; import "google/protobuf/timestamp.proto";
enum State { NEW = 0; PAID = 1; }
message Ping { uint64 number = 1; bytes raw_data = 2; }
message Order {
  message Note { string text = 1; }
  message Line { Money price = 1; optional int32 count = 2; repeated float weights = 3; Note note = 4; }
  int64 id = 1; State state = 2; repeated Line lines = 3; map<string, double> extras = 4; google.protobuf.Timestamp at = 5;
  oneof payer { fixed32 account = 6; bool cash = 7; }
  Order replaces = 8;
}"""
MONEY_JSON = {"type": "object", "properties": {"cents": {"type": "integer"}}, "required": ["cents"]}
ORDER_JSON = {"type": "object", "additionalProperties": False, "properties": {
    "note": {"type": ["string", "null"]}, "weight": {"type": "number"}, "prices": {"type": "array", "items": {"$ref": "money.json"}}}}


class Check:
    def __init__(self, binary, seeds, url, directory, seed):
        self.command = [binary, "--brokers", seeds, "--timeout", "1m"]
        self.url, self.directory, self.rng = url, Path(directory), random.Random(seed)
        self.registry = SchemaRegistryClient({"url": url})
        self.consumer = Consumer({"bootstrap.servers": seeds, "group.id": "reader", "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(TOPIC, 0, 0)])
        self.offset = 0

    def cordwood(self, verb, *flags, text=b""):
        done = subprocess.run([*self.command, verb, TOPIC, "--registry", self.url, *flags], input=text, capture_output=True)
        if done.returncode:
            sys.exit(f"cordwood {verb} {flags}: {done.stderr.decode()}")
        return done.stdout

    def write_and_read(self, text, flags, deserialize, wanted):
        self.cordwood("produce", *flags, text=text)
        for line, want in zip(text.split(b"\n"), wanted):
            message = self.consumer.poll(60)
            if message is None or message.error():
                sys.exit(f"nothing more came: {message and message.error()}")
            got = deserialize(message.value(), SerializationContext(TOPIC, MessageField.VALUE))
            if got != want:
                sys.exit(f"produce {flags} of {line!r}\ngot  {got!r}\nwant {want!r}")
        self.offset += len(wanted)

    def batch(self, inputs, flags, deserialize, wanted, form="readable"):
        start = self.offset
        text = "".join(json.dumps(value, ensure_ascii=self.rng.random() < 0.5) + "\n" for value in inputs).encode()
        self.write_and_read(text, [*flags, "--logical-types", form], deserialize, wanted)
        readable = ["--logical-types", "readable"]
        printed = self.cordwood("consume", "-O", str(start), "--until", str(self.offset), "--decode", *readable)
        self.write_and_read(printed, flags + readable, deserialize, wanted)

    def register(self, subject, text, kind, *references):
        return self.registry.register_schema(subject, Schema(text, kind, [SchemaReference(name, name, 1) for name in references]))

    def avro(self):
        for number in range(AVRO_SCHEMAS):
            subject, form = f"avro{number}", ["raw", "readable"][number % 2]
            of = Generator(self.rng, form).record(3, size=10)
            self.register(subject, json.dumps(of.schema), "AVRO")
            values = [of.make() for _ in range(BATCH)]
            deserialize = AvroDeserializer(self.registry, conf=PLAIN)
            self.batch([getattr(v, form) for v in values], ["--schema", subject], deserialize, [v.python for v in values], form)

    def protobuf(self):
        (self.directory / "money.proto").write_text(MONEY_PROTO)
        (self.directory / "order.proto").write_text(ORDER_PROTO)
        protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", "money.proto", "order.proto"]
        subprocess.run(protoc, cwd=self.directory, check=True)
        sys.path.append(str(self.directory))
        generated = importlib.import_module("order_pb2")
        self.register("money.proto", MONEY_PROTO, "PROTOBUF")
        self.register("protobuf", ORDER_PROTO, "PROTOBUF", "money.proto")
        for kind in [generated.Ping, generated.Order, generated.Order.Line]:
            messages = [self.fill(kind(), 3) for _ in range(5 * BATCH)]
            inputs = [json_format.MessageToDict(m, preserving_proto_field_name=self.rng.random() < 0.5) for m in messages]
            deserialize = ProtobufDeserializer(kind, PLAIN, self.registry)
            self.batch(inputs, ["--schema", "protobuf", "--schema-message", kind.DESCRIPTOR.full_name], deserialize, messages)

    def fill(self, message, depth):
        rng = self.rng
        if message.DESCRIPTOR.name == "Timestamp":
            message.FromNanoseconds(random_integer(rng, -(2**63), 2**63 - 1))
            return message
        for field in message.DESCRIPTOR.fields:
            value = getattr(message, field.name)
            if rng.random() < 0.3 or field.message_type and not depth:
                continue
            if field.message_type and field.message_type.GetOptions().map_entry:
                value.update({random_text(rng): random_float(rng, "d") for _ in range(3)})
            elif field.message_type and field.is_repeated:
                for _ in range(rng.randrange(3)):
                    self.fill(value.add(), depth - 1)
            elif field.message_type:
                self.fill(value, depth - 1)
            elif field.is_repeated:
                value.extend(self.scalar(field) for _ in range(3))
            else:
                setattr(message, field.name, self.scalar(field))
        return message

    def scalar(self, field):
        rng = self.rng
        if field.type == field.TYPE_BYTES:
            return rng.randbytes(rng.randrange(9))
        return {
            field.CPPTYPE_BOOL: rng.random() < 0.5,
            field.CPPTYPE_ENUM: rng.randrange(2),
            field.CPPTYPE_FLOAT: random_float(rng, "f"),
            field.CPPTYPE_STRING: random_text(rng),
            field.CPPTYPE_INT32: random_integer(rng, -(2**31), 2**31 - 1),
            field.CPPTYPE_INT64: random_integer(rng, -(2**63), 2**63 - 1),
            field.CPPTYPE_UINT32: random_integer(rng, 0, 2**32 - 1),
            field.CPPTYPE_UINT64: random_integer(rng, 0, 2**64 - 1),
        }[field.cpp_type]

    def json_schema(self):
        rng = self.rng
        self.register("money.json", json.dumps(MONEY_JSON), "JSON")
        self.register("json", json.dumps(ORDER_JSON), "JSON", "money.json")
        values = [{
            "note": rng.choice([None, random_text(rng)]), "weight": random_float(rng, "d"),
            "prices": [{"cents": random_integer(rng, -(2**63), 2**63 - 1)} for _ in range(rng.randrange(3))],
        } for _ in range(5 * BATCH)]
        self.batch(values, ["--schema", "json"], JSONDeserializer(None, schema_registry_client=self.registry, conf=PLAIN), values)


if __name__ == "__main__":
    check = Check(*sys.argv[1:])
    check.avro()
    check.protobuf()
    check.json_schema()
    check.consumer.close()
