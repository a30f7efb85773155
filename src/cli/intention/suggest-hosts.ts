/**
 * Parses the `-host` flags of `hanse intention suggest`, and resolves their names.
 */
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { canonicalHost, errorMessageOf, raceWithAbort } from '#base'
import type { NamedHost } from '#mesh'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

const MAX_HOSTS = 100

/** @throws ARGUMENTS, FLAG_VALUE */
export async function namedHostsFromFlags({ flags, signal }: CommandContext): Promise<readonly NamedHost[]> {
  const values = flags.list('host')
  if (values.length > MAX_HOSTS)
    throw cliError('ARGUMENTS', { message: `-host can be given at most ${MAX_HOSTS} times` })
  const { toEgressServerName } = await import('#traffic')
  const hostOf = async (value: string): Promise<NamedHost> => {
    const invalid = (wanted: string) => cliError('FLAG_VALUE', { flag: 'host', value, wanted })
    const [, wildcard = '', domain = '', listed] = /^(\*\.)?([^=]*)(?:=(.*))?$/.exec(value) ?? []
    const given = listed?.split(',')
    const name = toEgressServerName(domain)
    if (name === '' || (given && (wildcard !== '' || !given.every((each) => isIP(each) !== 0))))
      throw invalid('of the form db.example.com, db.example.com=10.0.0.5 or *.example.com')
    if (wildcard !== '' || given) return { name: wildcard + name, addresses: (given ?? []).map(canonicalHost) }
    const found = await raceWithAbort(lookup(name, { all: true }), signal).catch((error: unknown) => {
      signal.throwIfAborted()
      throw invalid(`a name that this machine can resolve (${errorMessageOf(error)}); use -host ${name}=ADDRESS`)
    })
    return { name, addresses: found.map(({ address }) => canonicalHost(address)) }
  }
  return Promise.all(values.map(hostOf))
}
