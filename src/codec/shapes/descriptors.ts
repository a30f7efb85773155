/**
 * Protobuf's own descriptors, as far as they say which file has which message.
 *
 * Source: protobuf's descriptor.proto.
 */
import { encodedList, message, messages, text } from '../protobuf-message.ts'

/** A FileDescriptorSet, with its files left encoded. */
export const DescriptorSet = message({ files: encodedList(1) })

/** The names in a FileDescriptorProto: its own, its package's, and those of its outermost messages. */
export const DescriptorNames = message({
  name: text(1),
  packageName: text(2),
  messages: messages(4, message({ name: text(1) })),
})
