/**
 * Reads and writes protobuf fields by number, so that the fake Envoy does not depend on the tree under test.
 */
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'

export type Field = readonly [number: number, value: string | number | Uint8Array]

const writer = new BinaryWriter()

export function encode(...fields: readonly Field[]): Buffer {
  for (const [number, value] of fields) {
    if (typeof value === 'number') writer.tag(number, WireType.Varint).uint32(value)
    else writer.tag(number, WireType.LengthDelimited).bytes(Buffer.from(value))
  }
  return Buffer.from(writer.finish())
}

/** Returns the values of a length-delimited field. */
export function read(message: Uint8Array | undefined, number: number): Buffer[] {
  const values: Buffer[] = []
  for (const reader = new BinaryReader(message ?? new Uint8Array()); reader.pos < reader.len;) {
    const [found, type] = reader.tag()
    if (found === number) values.push(Buffer.from(reader.bytes()))
    else reader.skip(type, found)
  }
  return values
}

export const text = (message: Uint8Array, number: number): string => read(message, number).join('')

/** Returns a message without some of its fields. The others are sorted, because their order has no effect. */
export function omit(message: Uint8Array, numbers: readonly number[]): Buffer {
  const others: [number, Uint8Array][] = []
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const start = reader.pos
    const [found, type] = reader.tag()
    reader.skip(type, found)
    if (!numbers.includes(found)) others.push([found, message.subarray(start, reader.pos)])
  }
  return Buffer.concat(others.sort(([a], [b]) => a - b).map(([, bytes]) => bytes))
}
