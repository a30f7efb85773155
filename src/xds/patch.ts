/**
 * Patches one field of a protobuf message by reflection.
 */
import { type DescField, fromJson, type JsonValue, type Registry } from '@bufbuild/protobuf'
import { type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect'

const ANY = 'google.protobuf.Any'

/**
 * Sets or removes the field at a path, creating intermediate messages as needed.
 *
 * @throws Error if the path matches no field, or passes through a list, a map or an Any
 */
export function patchMessageField(
  message: ReflectMessage,
  path: readonly string[],
  value: unknown,
  registry: Registry,
): void {
  const [name = '', ...rest] = path
  const field = message.fields.find((each) => each.name === name)
  if (!field) throw new Error(`${message.desc.name} has no field ${JSON.stringify(name)}`)
  if (field.fieldKind === 'list' || field.fieldKind === 'map') throw new Error(`"${name}" is a ${field.fieldKind}`)
  if (field.message?.typeName === ANY) throw new Error(`"${name}" is a google.protobuf.Any`)
  if (rest.length === 0) {
    if (value === undefined) message.clear(field)
    else message.set(field, readValue(message, field, value, registry))
    return
  }
  if (field.fieldKind !== 'message') throw new Error(`"${name}" has no fields`)
  if (value === undefined && !message.isSet(field)) return
  const inner = message.isSet(field) ? message.get(field) : reflect(field.message)
  patchMessageField(inner as ReflectMessage, rest, value, registry)
  message.set(field, inner)
}

/**
 * Converts a JSON value for a field. Fields of well-known types such as Duration are handled directly, because their
 * JSON form differs.
 */
function readValue({ desc }: ReflectMessage, field: DescField, value: unknown, registry: Registry): unknown {
  if (desc.typeName === 'google.protobuf.Duration') return field.name === 'seconds' ? BigInt(Number(value)) : value
  if (desc.typeName.startsWith('google.protobuf.')) return value
  const json = { [field.name]: value } as JsonValue
  return reflect(desc, fromJson(desc, json, { registry })).get(field)
}
