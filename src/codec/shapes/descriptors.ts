/**
 * The subset of protobuf descriptors needed to find which file declares a message.
 *
 * Source: protobuf's descriptor.proto.
 */
import { encodedList, message, messages, text } from '../protobuf/protobuf-message.ts'

/** A FileDescriptorSet, with its files left encoded. */
export const DescriptorSet = message({ files: encodedList(1) })

/** The names in a FileDescriptorProto: the file, its package and its top-level messages. */
export const DescriptorNames = message({
  name: text(1),
  packageName: text(2),
  messages: messages(4, message({ name: text(1) })),
})
