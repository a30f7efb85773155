/**
 * Checks that the Hanse servers will be able to sign leaf certificates after the import. Pure.
 */
import type { TakeoverServer } from '#codec'
import type { ConsulSnapshotSummary } from '#endpoints'
import { listNames } from './run.ts'
import type { Findings } from './settings.ts'

/** Compares the servers' CA providers with the snapshot's. @returns whether a trial intermediate is needed, and possible */
export function checkCaProvider(
  { problems, warnings }: Findings,
  { vault, clusterId }: Pick<ConsulSnapshotSummary, 'vault' | 'clusterId'>,
  servers: readonly TakeoverServer[],
  isPrimary: boolean,
): boolean {
  const before = problems.length
  const report = (provider: string, problem: string) => {
    const found = servers.filter(({ Settings }) => Settings && Settings['connect.ca_provider'] === provider)
    if (found.length > 0) problems.push(`${listNames(found.map(({ Name }) => Name))}: ${problem}`)
  }
  if (!vault) {
    if (isPrimary && clusterId !== '')
      report(
        'vault',
        'connect.ca_provider is "vault" in Hanse, but Consul uses its built-in provider: remove the settings, use a new data_dir, and switch to Vault after the takeover',
      )
    return false
  }
  if (isPrimary)
    report(
      'consul',
      'Consul uses Vault as its CA: set connect.ca_provider and connect.ca_config, with the values that `consul connect ca get-config` shows, and use a new data_dir',
    )
  if (isPrimary && vault.hasParents)
    warnings.push(
      "Vault's root is an intermediate, whose parents Consul trusts and Hanse does not: every proxy must accept an intermediate as its trust anchor, as the supported Envoys do",
    )
  return problems.length === before
}
