/**
 * A registry of protobuf messages that reads a file of definitions when one of its messages is first asked for.
 *
 * Envoy has hundreds of such files, which take 5 MB as objects. A proxy is told of a few dozen.
 */
import { createFileRegistry, createMutableRegistry, type DescFile, fromBinary, type Registry } from '@bufbuild/protobuf'
import { nestedTypes } from '@bufbuild/protobuf/reflect'
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'

/** Numbers of fields in the descriptors' own format. */
const FIELD = { fileOfSet: 1, name: 1, packageOfFile: 2, messageOfFile: 4 } as const

/** @param set - a FileDescriptorSet, with all that its files depend on */
export function lazyRegistry(set: Uint8Array): Registry {
  const unread = new Map<string, Uint8Array>()
  /** The files by the full names of their outermost messages. */
  const fileNames = new Map<string, string>()
  for (const file of valuesOf(set, FIELD.fileOfSet)) {
    const [name, packageName] = [textOf(file, FIELD.name), textOf(file, FIELD.packageOfFile)]
    unread.set(name, file)
    for (const message of valuesOf(file, FIELD.messageOfFile)) {
      fileNames.set(`${packageName}.${textOf(message, FIELD.name)}`, name)
    }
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
    // A message within another one is in the file of that.
    const outer = /^(?:[^.A-Z]+\.)*[^.]+/.exec(typeName)?.[0] ?? ''
    fileOf(fileNames.get(outer) ?? '')
    return registry.getMessage(typeName)
  }
  return { ...registry, getMessage: (typeName) => registry.getMessage(typeName) ?? readFor(typeName) }
}

/** The values of a field that holds texts or messages, as bytes. */
function valuesOf(message: Uint8Array, field: number): readonly Uint8Array[] {
  const values: Uint8Array[] = []
  const reader = new BinaryReader(message)
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag()
    if (number === field) values.push(reader.bytes())
    else reader.skip(wireType)
  }
  return values
}

function textOf(message: Uint8Array, field: number): string {
  const [bytes = new Uint8Array()] = valuesOf(message, field)
  return Buffer.from(bytes).toString()
}
