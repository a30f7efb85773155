/**
 * Encodes a resolved DNS answer as a message: shuffles the records, limits their number and truncates the message to
 * the transport's size limit. Pure except for the shuffle.
 */
import type { Random } from '#base'
import {
  type DnsQuestion,
  type DnsRecord,
  type DnsReply,
  MAX_DNS_MESSAGE_BYTES,
  MAX_NON_EDNS_UDP_BYTES,
  RECORD_TYPE,
} from './message.ts'
import { encodeDnsReply } from './message-writer.ts'
import type { DnsAnswerGroup, DnsLookupResult } from './resolution.ts'
import type { DnsSettings } from './settings.ts'

/** The transport of a query, which determines the maximum response size. */
export type DnsTransport = 'udp' | 'tcp'

/** Encodes the response, with the query's ID. */
export function encodeWithinSizeLimit(
  question: DnsQuestion,
  found: DnsLookupResult,
  transport: DnsTransport,
  settings: DnsSettings,
  random: Random,
): Buffer {
  const limitBytes = limitOf(question, transport)
  const { choice } = found
  const count =
    choice === 'no' || found.needsAll
      ? found.units.length
      : limitedCount(question, found.units, transport, settings, limitBytes)
  const units = choice === 'any' ? pickRandom(found.units, count, random) : found.units.slice(0, count)
  const wasLimited = transport === 'udp' && limitedByTransport(count, found.units.length, settings)
  const write = (kept: readonly DnsAnswerGroup[], extras: boolean) => {
    const isCut = wasLimited || kept.length < units.length
    return encodeDnsReply(question, replyOf(found, kept, extras, isCut, settings), {
      compress: !settings.disableCompression,
    })
  }
  const whole = write(units, true)
  if (whole.length <= limitBytes) return whole
  const hasExtras = units.some(({ extra }) => extra.length > 0)
  const bare = hasExtras ? write(units, false) : whole
  return bare.length <= limitBytes ? bare : cutToSize(units, bare.length, write, limitBytes)
}

function limitOf(question: DnsQuestion, transport: DnsTransport): number {
  if (transport === 'tcp') return MAX_DNS_MESSAGE_BYTES
  return Math.max(question.edns?.udpBytes ?? 0, MAX_NON_EDNS_UDP_BYTES)
}

function limitedCount(
  question: DnsQuestion,
  units: readonly DnsAnswerGroup[],
  transport: DnsTransport,
  settings: DnsSettings,
  limitBytes: number,
): number {
  const isAddress = question.type !== RECORD_TYPE.SRV
  const aLimit = isAddress && settings.aRecordLimit > 0 ? settings.aRecordLimit : units.length
  const udpLimit = transport === 'udp' && limitBytes <= MAX_NON_EDNS_UDP_BYTES ? settings.udpAnswerLimit : units.length
  return Math.min(units.length, aLimit, udpLimit)
}

function limitedByTransport(count: number, total: number, settings: DnsSettings): boolean {
  return count < total && count === settings.udpAnswerLimit
}

/** Picks `count` record groups (`DnsAnswerGroup`) in random order with a partial Fisher-Yates shuffle. */
function pickRandom(units: readonly DnsAnswerGroup[], count: number, random: Random): DnsAnswerGroup[] {
  const out = [...units]
  for (let index = 0; index < count; index++) {
    const other = index + random.int(out.length - index)
    const held = out[index]
    const chosen = out[other]
    if (held === undefined || chosen === undefined) break
    out[index] = chosen
    out[other] = held
  }
  return out.slice(0, count)
}

/**
 * Encodes as many record groups (`DnsAnswerGroup`) as fit in the message. Starts from an estimate of how many fit,
 * which is close because the groups have similar sizes.
 */
function cutToSize(
  units: readonly DnsAnswerGroup[],
  allBytes: number,
  write: (kept: readonly DnsAnswerGroup[], extras: boolean) => Buffer,
  limit: number,
): Buffer {
  let best = write([], false)
  const each = (allBytes - best.length) / units.length
  let count = Math.min(units.length - 1, Math.max(0, Math.floor((limit - best.length) / each)))
  let bytes = write(units.slice(0, count), false)
  while (bytes.length > limit && count > 0) bytes = write(units.slice(0, --count), false)
  while (bytes.length <= limit) {
    best = bytes
    if (++count >= units.length) break
    bytes = write(units.slice(0, count), false)
  }
  return best
}

function replyOf(
  found: DnsLookupResult,
  units: readonly DnsAnswerGroup[],
  extras: boolean,
  isCut: boolean,
  settings: DnsSettings,
): DnsReply {
  const additional: DnsRecord[] = [...found.additional]
  for (const unit of units) {
    additional.push(...unit.essential)
    if (extras) additional.push(...unit.extra)
  }
  return {
    rcode: found.rcode,
    authoritative: found.authoritative,
    recursionAvailable: settings.recursors.length > 0,
    truncated: isCut && (settings.enableTruncate || found.needsAll === true),
    answers: units.map(({ answer }) => answer),
    authority: found.authority,
    additional,
  }
}
