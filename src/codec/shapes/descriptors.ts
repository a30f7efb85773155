/**
 * The subset of protobuf descriptors needed to find which file declares a message.
 *
 * Source: protobuf's descriptor.proto.
 */
import { message, repeatedBytes, repeatedMessage, textField } from '../protobuf/protobuf-message.ts'

/** A FileDescriptorSet, with its files left encoded. */
export const FileDescriptorSet = message({ files: repeatedBytes(1) })

/** The names in a FileDescriptorProto: the file, its package and its top-level messages. */
export const FileDescriptorNames = message({
  name: textField(1),
  packageName: textField(2),
  messages: repeatedMessage(4, message({ name: textField(1) })),
})
