/**
 * Hides the private keys in config entries from tokens that may only read them. The entry stays visible, with a
 * placeholder that no server or Consul accepts as a key, so writing the entry back fails instead of replacing the key.
 */
import { aclError, HIDDEN_SECRET } from '#acl'
import { foldCase, isWildcardName } from '#base'
import { type ConfigEntry, configEntryName, hasSigningKey, type ServiceIntentions } from '#codec'
import { jwtProviderNames } from '#mesh'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import type { TokenAgnosticPermissions } from '../permissions.ts'
import { configEntrySourceForReads } from './entry-source.ts'

const providersOf = ({ JWT, Sources }: ServiceIntentions): readonly string[] =>
  jwtProviderNames(
    [JWT, ...(Sources ?? []).flatMap((source) => source?.Permissions ?? []).map((rule) => rule?.JWT)].flatMap(
      (requirement) => requirement ?? [],
    ),
  )

/** Returns the services and wildcards whose proxies are configured with an entry's key. */
function keyUsers(tx: ReadTx, { Kind, Name }: Extract<ConfigEntry, { Name: string }>): readonly string[] {
  const entries = configEntrySourceForReads(tx)
  const isEntry = (name: string) => foldCase(name) === foldCase(Name)
  const users =
    Kind === 'jwt-provider'
      ? entries.all('service-intentions').filter((intentions) => providersOf(intentions).some(isEntry))
      : entries
          .all('api-gateway')
          .filter(({ Listeners }) =>
            (Listeners ?? [])
              .flatMap(({ TLS }) => TLS.Certificates ?? [])
              .some((certificate) => certificate.Kind !== 'file-system-certificate' && isEntry(certificate.Name)),
          )
  return users.map((user) => user.Name)
}

/** Every replication token that can run a mesh has `operator:write`, and a token with `acl:write` can grant itself anything. */
function mayReadAllKeys({ allows, member }: TokenAgnosticPermissions): boolean {
  return member !== undefined || allows.meshWrite() || allows.operatorWrite() || allows.aclWrite()
}

/**
 * Returns the same object if the entry has no private key, or the token may have it.
 *
 * @param tx - lets a proxy's token have the proxy's keys, which a Consul client agent reads as config entries
 */
export function withoutForbiddenKey(
  entry: ConfigEntry,
  permissions: TokenAgnosticPermissions,
  tx: ReadTx | undefined,
): ConfigEntry {
  const isSecret = entry.Kind === 'inline-certificate' || (entry.Kind === 'jwt-provider' && hasSigningKey(entry))
  if (!isSecret) return entry
  const { allows } = permissions
  const isProxy = () =>
    tx !== undefined &&
    allows.serviceWriteAny() &&
    keyUsers(tx, entry).some((name) => allows.serviceWrite(name) || (isWildcardName(name) && writesAnyOf(name)))
  const writesAnyOf = (wildcard: string) => allows.allows('service', 'write-any', wildcard.slice(0, -1))
  if (!allows.deniesPrivateKeys() && (mayReadAllKeys(permissions) || isProxy())) return entry
  if (entry.Kind === 'inline-certificate') return { ...entry, PrivateKey: HIDDEN_SECRET }
  const keys = entry.JSONWebKeySet
  return { ...entry, JSONWebKeySet: keys?.Local ? { ...keys, Local: { ...keys.Local, JWKS: HIDDEN_SECRET } } : keys }
}

const hasHiddenKey = (entry: ConfigEntry): boolean =>
  (entry.Kind === 'inline-certificate' && entry.PrivateKey === HIDDEN_SECRET) ||
  (entry.Kind === 'jwt-provider' && entry.JSONWebKeySet?.Local?.JWKS === HIDDEN_SECRET)

/** Refuses a list for a Consul secondary, which would store the placeholder. @throws HanseError PERMISSION_REFUSED */
export function requireKeysForReplica(entries: readonly ConfigEntry[]): void {
  if (!entries.some(hasHiddenKey)) return
  const reason = 'the token may not replicate the private keys in config entries: use one with operator:write'
  throw aclError('PERMISSION_REFUSED', { reason })
}

/** Rejects an entry that was read without its key. @throws HanseError INVALID_REQUEST */
export function rejectHiddenKey(entry: ConfigEntry): void {
  if (!hasHiddenKey(entry)) return
  const text = `Cannot write ${entry.Kind} ${JSON.stringify(configEntryName(entry))}: its key is "${HIDDEN_SECRET}", because it was read with a token that may not see the key`
  throw endpointError('INVALID_REQUEST', { text })
}
