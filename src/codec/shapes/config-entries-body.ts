/**
 * Codec for RPC bodies that wrap msgpack in one raw string, as types with a custom Go marshaller do.
 *
 * Source: docs/protocol/rpc.md §4.
 */

import type { MsgpackReader } from '../msgpack/msgpack-reader.ts'
import { MsgpackWriter } from '../msgpack/msgpack-writer.ts'
import { checkNestingDepth, type Kind } from '../schema/kind.ts'

export function nestedMsgpackCodec<T>(
  kindName: string,
  zero: () => T,
  write: (writer: MsgpackWriter, value: T) => void,
  read: (reader: MsgpackReader, depth: number) => T,
): Kind<T> {
  return {
    kindName,
    zero,
    isEmpty: () => false,
    write: (writer, value) => {
      const inner = new MsgpackWriter()
      write(inner, value)
      writer.raw(inner.finish())
    },
    read: (reader, depth) => {
      checkNestingDepth(reader, depth)
      return read(reader.nestedReader(), depth + 1)
    },
    toJson: () => null,
    fromJson: zero,
  }
}
