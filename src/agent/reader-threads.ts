/**
 * How many threads answer reads beside the main one, and since when: at rest they would only take memory.
 */
import type { DnsServer, HttpServer, Readers } from '#api'
import { busyShare, type Clock, CORES } from '#base'

/** A main thread that feeds more than so many has nothing left for what they cannot answer. */
const MOST_READERS = 15
const LOOK_EVERY_MS = 5_000
/** From here on there is something to gain: the main thread is busy for this share of the time, and with repeated reads. */
const BUSY_SHARE = 0.6
const REPEATED_READS_PER_S = 1_000

/** Whether there may ever be such threads. @param wanted - `performance.reader_threads` */
export function mayHaveReaders(wanted: number | undefined): boolean {
  return process.platform === 'linux' && (wanted ?? CORES - 1) > 0
}

/** Starts as many threads as are wanted, or once they pay as many as there are other cores. @returns ends the looking */
export async function startReaders(
  readers: Readers,
  wanted: number | undefined,
  { clock, http, dns }: { readonly clock: Clock; readonly http: HttpServer; readonly dns: DnsServer },
): Promise<() => void> {
  if (wanted !== undefined) {
    await readers.start(wanted)
    return () => {}
  }
  const share = busyShare()
  const answered = () => http.answeredAgain + dns.answeredAtOnce
  let before = 0
  const looking = clock.every(LOOK_EVERY_MS, async () => {
    const answers = answered() - before
    before += answers
    if (share() < BUSY_SHARE || answers < (REPEATED_READS_PER_S * LOOK_EVERY_MS) / 1_000) return
    looking.cancel()
    await readers.start(Math.min(CORES - 1, MOST_READERS))
  })
  return () => looking.cancel()
}
