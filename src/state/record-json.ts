/**
 * Renders stored records as JSON for snapshot inspection: in their API form, with fields recovered from their keys, and
 * with secrets redacted.
 *
 * Token secrets, private keys and auth method credentials are redacted at any depth, so that the output grants no
 * permissions. KV values are shown.
 */
import type { KeyValueRecord } from '#store'
import { decodeStateHeader, STATE_HEADER_KEY } from './index-base.ts'
import { firstKeySegment } from './keys.ts'
import { Tables } from './tables.ts'

const HIDDEN = '<hidden>'
/**
 * Secret field names, in lower case without underscores, because free-form fields (`private_key`) have many spellings.
 */
const SECRETS: ReadonlySet<string> = new Set([
  'secretid',
  'secretvalue',
  'keypem',
  'privatekey',
  'serviceaccountjwt',
  'oidcclientsecret',
  'clientsecret',
  'streamsecret',
  'token',
])
const isSecret = (name: string): boolean => SECRETS.has(name.toLowerCase().replaceAll('_', ''))

/** Converts stored records to JSON with secrets redacted. */
export class RecordJsonFormatter {
  readonly #tables = new Tables(0)

  /**
   * Returns a record's JSON, or only its key and size if this Hanse version does not know the record's table.
   *
   * @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER
   */
  textOf({ key, value }: KeyValueRecord): string {
    return JSON.stringify(this.#shown(key, value), (name, part: unknown) =>
      part !== '' && isSecret(name) ? HIDDEN : part,
    )
  }

  #shown(key: string, value: Uint8Array): unknown {
    if (key === STATE_HEADER_KEY) return decodeStateHeader(value)
    const record = this.#tables.json(key, value)
    if (record === undefined) return { Key: key, Bytes: value.byteLength }
    // A service record does not contain its node name, so take it from the key.
    const [table = '', rest = ''] = key.split(/\/(.*)/s, 2)
    return table === 'services' ? { Node: firstKeySegment(rest), Service: record } : record
  }
}
