/**
 * Asks this server's `/etc/hosts` and name servers for the addresses of a host name.
 */
import { NODATA, NOTFOUND, Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { type Clock, errorCodeOf, SECOND_MS } from '#base'

const OTHER_FAMILY_WAIT_MS = 500

/** One answer. It is empty if the name does not exist. */
export interface HostAnswer {
  readonly addresses: readonly string[]
  /** Infinite without a DNS record. */
  readonly ttlMs: number
}

async function readHostsFile(host: string): Promise<readonly string[]> {
  const lines = (await readFile('/etc/hosts', 'latin1').catch(() => '')).toLowerCase().split('\n')
  return lines.flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/)
    return names.includes(host) && isIP(address) !== 0 && !address.includes('%') ? address : []
  })
}

/** Not getaddrinfo(): a tenant's slow name would occupy Node's few resolver threads. @throws the resolver's error */
export async function lookUpHost(host: string, clock: Clock): Promise<HostAnswer> {
  const listed = await readHostsFile(host)
  if (listed.length > 0) return { addresses: listed, ttlMs: Infinity }
  const dns = new Resolver({ timeout: 2 * SECOND_MS, tries: 2 })
  const queries = [dns.resolve4(host, { ttl: true }), dns.resolve6(host, { ttl: true })]
  // Some name servers drop the queries of one family.
  Promise.any(queries).then(
    () => clock.after(OTHER_FAMILY_WAIT_MS, () => dns.cancel()),
    () => undefined,
  )
  const results = await Promise.allSettled(queries)
  const records = results.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  for (const each of records.length === 0 ? results : []) {
    const code = each.status === 'rejected' ? errorCodeOf(each.reason) : NODATA
    if (code !== NODATA && code !== NOTFOUND) throw new Error(code)
  }
  return {
    addresses: records.map(({ address }) => address),
    ttlMs: Math.min(...records.map(({ ttl }) => ttl * SECOND_MS)),
  }
}
