/**
 * The type of schemaless msgpack values, and their encoder.
 */
import type { MsgpackWriter } from './msgpack-writer.ts'

/** A value decoded without a schema. Raw strings become text, as in Consul's untyped decoding. */
export type MsgpackValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | readonly MsgpackValue[]
  | { readonly [key: string]: MsgpackValue }

/** Encodes a value without a schema. Map keys are sorted, and non-integer numbers become floats. */
export function writeMsgpackValue(writer: MsgpackWriter, value: MsgpackValue): void {
  if (value === null) writer.nil()
  else if (typeof value === 'boolean') writer.bool(value)
  else if (typeof value === 'bigint') writer.int(value)
  else if (typeof value === 'number') {
    if (Number.isInteger(value)) writer.int(value)
    else writer.float(value)
  } else if (typeof value === 'string') writer.string(value)
  else if (value instanceof Uint8Array) writer.raw(value)
  else if (isArray(value)) {
    writer.arrayHeader(value.length)
    for (const item of value) writeMsgpackValue(writer, item)
  } else {
    const keys = Object.keys(value).sort()
    writer.mapHeader(keys.length)
    for (const key of keys) {
      writer.string(key)
      writeMsgpackValue(writer, value[key] ?? null)
    }
  }
}

function isArray(value: MsgpackValue): value is readonly MsgpackValue[] {
  return Array.isArray(value)
}
