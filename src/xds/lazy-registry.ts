/**
 * A protobuf registry that parses a file descriptor only when one of its messages is first needed.
 *
 * Envoy has hundreds of proto files, which take 5 MB as objects. A proxy's configuration uses a few dozen.
 */
import { createFileRegistry, createMutableRegistry, type DescFile, fromBinary, type Registry } from '@bufbuild/protobuf'
import { nestedTypes } from '@bufbuild/protobuf/reflect'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'
import { FileDescriptorNames, FileDescriptorSet } from '#codec'

/**
 * Creates a registry that parses descriptors on demand.
 * @param set - a FileDescriptorSet that includes all dependencies of its files
 */
export function createLazyProtobufRegistry(set: Buffer): Registry {
  const unread = new Map<string, Uint8Array>()
  /** Maps the full name of each top-level message to the name of the proto file that defines the message. */
  const fileNames = new Map<string, string>()
  for (const file of FileDescriptorSet.decode(set).files ?? []) {
    const { name, packageName, messages } = FileDescriptorNames.decode(file)
    unread.set(name, file)
    for (const message of messages ?? []) fileNames.set(`${packageName}.${message.name}`, name)
  }

  const registry = createMutableRegistry()
  const files = new Map<string, DescFile>()
  const fileOf = (name: string): DescFile | undefined => {
    const bytes = unread.get(name)
    if (bytes === undefined) return files.get(name)
    const file = createFileRegistry(fromBinary(FileDescriptorProtoSchema, bytes), fileOf).getFile(name)
    unread.delete(name)
    if (file !== undefined) {
      files.set(name, file)
      for (const type of nestedTypes(file)) registry.add(type)
    }
    return file
  }
  const readFor = (typeName: string) => {
    // A nested message is in the same file as its outermost message.
    const outer = /^(?:[^.A-Z]+\.)*[^.]+/.exec(typeName)?.[0] ?? ''
    fileOf(fileNames.get(outer) ?? '')
    return registry.getMessage(typeName)
  }
  return { ...registry, getMessage: (typeName) => registry.getMessage(typeName) ?? readFor(typeName) }
}
