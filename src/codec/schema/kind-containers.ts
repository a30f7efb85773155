/**
 * Codecs for lists, maps and pointers. Go's nil is null, because nil and empty encode differently in both msgpack and
 * JSON.
 */
import { checkNestingDepth, type Json, type Kind, setPropertySafely, throwJsonTypeError } from './kind.ts'

/** Codec for a list. Go's nil slice is represented as null. */
export function list<T>(item: Kind<T>): Kind<readonly T[] | null> {
  return {
    kindName: `list of ${item.kindName}`,
    inside: { list: item },
    zero: () => null,
    isEmpty: (value) => value === null || value.length === 0,
    write: (writer, value) => {
      if (value === null) return writer.nil()
      writer.arrayHeader(value.length)
      for (const entry of value) item.write(writer, entry)
    },
    read: (reader, depth) => {
      if (reader.nil()) return null
      checkNestingDepth(reader, depth)
      const count = reader.arrayHeader()
      if (reader.onUnreadable) return reader.items(count, () => item.read(reader, depth + 1))
      const out: T[] = []
      for (let i = 0; i < count; i++) out.push(item.read(reader, depth + 1))
      return out
    },
    toJson: (value) => (value === null ? null : value.map(item.toJson)),
    fromJson: (json, path, options) => {
      if (json === null) return null
      if (!Array.isArray(json)) return throwJsonTypeError('array', json, path)
      return json.map((entry: unknown, index) => item.fromJson(entry, `${path}[${index}]`, options))
    },
  }
}

/**
 * Codec for a map with string keys. Go's nil map is represented as null. Encoding sorts the keys, and decoding
 * preserves their order.
 */
export function map<T>(item: Kind<T>): Kind<Readonly<Record<string, T>> | null> {
  return {
    kindName: `map of ${item.kindName}`,
    inside: { map: item },
    zero: () => null,
    isEmpty: (value) => value === null || Object.keys(value).length === 0,
    write: (writer, value) => {
      if (value === null) return writer.nil()
      const keys = Object.keys(value).sort()
      writer.mapHeader(keys.length)
      for (const key of keys) {
        const entry = value[key]
        writer.string(key)
        item.write(writer, entry === undefined ? item.zero() : entry)
      }
    },
    read: (reader, depth) => {
      if (reader.nil()) return null
      checkNestingDepth(reader, depth)
      const count = reader.mapHeader()
      const out: Record<string, T> = {}
      for (let i = 0; i < count; i++) {
        const key = reader.string()
        setPropertySafely(out, key, item.read(reader, depth + 1))
      }
      return out
    },
    toJson: (value) => {
      if (value === null) return null
      const out: Record<string, Json> = {}
      for (const key of Object.keys(value).sort()) setPropertySafely(out, key, item.toJson(value[key]!))
      return out
    },
    fromJson: (json, path, options) => {
      if (json === null) return null
      if (typeof json !== 'object' || Array.isArray(json)) return throwJsonTypeError('object', json, path)
      const out: Record<string, T> = {}
      for (const [key, entry] of Object.entries(json))
        setPropertySafely(out, key, item.fromJson(entry, `${path}.${key}`, options))
      return out
    },
  }
}

/** Codec for a Go pointer. A nil pointer is represented as null. */
export function pointer<T>(target: Kind<T>): Kind<T | null> {
  return {
    kindName: target.kindName,
    ...(target.inside === undefined ? {} : { inside: target.inside }),
    zero: () => null,
    isEmpty: (value) => value === null,
    write: (writer, value) => (value === null ? writer.nil() : target.write(writer, value)),
    read: (reader, depth) => (reader.nil() ? null : target.read(reader, depth)),
    toJson: (value) => (value === null ? null : target.toJson(value)),
    fromJson: (json, path, options) => (json === null ? null : target.fromJson(json, path, options)),
  }
}
