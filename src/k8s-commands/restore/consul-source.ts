/**
 * A snapshot of Consul as the source of `hanse k8s restore`. The keys and tokens come from the Secrets that Consul's chart has
 * left in the cluster, so this file checks that the snapshot, those Secrets and the values describe the same datacenter.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { type Clock, resolveNaming } from '#base'
import {
  allSecretNames,
  type ConfigMap,
  type ControllerSettings,
  decodeSecretValue,
  hasCaKey,
  isInstalledAsSecondary,
  joinsByInvitation,
  MANAGED_BY_LABELS,
  managementTokenSecretRef,
  type Secret,
  type SecretKeyRef,
  secretNames,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listInjectedPods } from '../cluster/mesh-pods.ts'
import { findExistingObjects, type RenderedChart } from '../preflight/preflight.ts'
import { checkServerCert } from '../preflight/server-cert-check.ts'
import { planConsulRelease } from './consul-release.ts'
import type { RestoreSource } from './restore-source.ts'

/** What a verified snapshot of Consul says about its datacenter. */
export interface ConsulSnapshotFacts {
  readonly datacenter: string
  readonly role: 'primary' | 'secondary' | 'unknown'
  /** Set if the CA's keys are in Vault. */
  readonly vault?: { readonly rootPkiPath: string } | undefined
  /** The SecretIDs of its ACL tokens. */
  readonly secrets: ReadonlySet<string>
}

const VAULT_NOTE =
  'The snapshot has no signing key. The servers request an intermediate CA when they start, which this command cannot test: see docs/reference/takeover-on-kubernetes.md#with-vault-as-the-ca'

type SecretReader = (key: SecretKeyRef) => string | undefined

/**
 * Restores from a snapshot of Consul and the Secrets in the cluster.
 * @param release - the name of the Helm release to create, or of Consul's release to replace
 */
export function consulSource(snapshot: ConsulSnapshotFacts, release: string, clock: Clock): RestoreSource {
  return {
    release,
    datacenter: snapshot.datacenter,
    replacesRelease: true,
    values: undefined,
    knowsSwitches: true,
    missingValues: `pass the values of Consul's release with -values; "helm get values ${release} --output yaml" prints them`,
    nextSteps: () => 'and then restart the pods that Consul has injected',
    async plan(rendered, tools, installs) {
      const { settings } = rendered
      const secrets = await readSecrets(settings, tools)
      const read: SecretReader = ({ secretName, secretKey }) => decodeSecretValue(secrets.get(secretName), secretKey)
      const replaced = await planConsulRelease(rendered, [...secrets.values()], tools, installs)
      const { serverCert, federation } = secretNames(settings)
      const issued = settings.serverCert.secretName === '' ? [serverCert] : []
      const ofCertificate = await checkServerCert(settings, tools, clock.wallMs())
      const rewritten = [...issued, ...(settings.federation.createSecret ? [federation] : [])]
      return {
        problems: [
          ...findValueProblems(snapshot, rendered),
          ...findVaultProblems(snapshot, rendered),
          ...findSecretProblems(snapshot, settings, read),
          ...ofCertificate.flatMap(({ level, text, hint }) => (level === 'problem' ? `${text}; ${hint}` : [])),
          ...(await findInjectionProblems(settings, tools)),
          ...replaced.problems,
        ],
        notes: snapshot.vault ? [VAULT_NOTE] : [],
        runningServers: replaced.runningServers,
        async createObjects() {
          // The controller renews these, but writes only to Secrets that have its label.
          const names = rewritten.filter((name) => secrets.has(name))
          const labels = Object.entries(MANAGED_BY_LABELS).map((each) => each.join('='))
          if (names.length > 0) await tools.kubectl(['label', '--overwrite', 'secrets', ...names, ...labels])
        },
        beforeInstall: replaced.clearTheWay,
      }
    },
  }
}

async function readSecrets(settings: ControllerSettings, tools: ClusterTools): Promise<ReadonlyMap<string, Secret>> {
  const names = new Set(allSecretNames(settings).filter(Boolean))
  const wanted = [...names].map((name) => ({ apiVersion: 'v1', kind: 'Secret', metadata: { name } }))
  return new Map((await findExistingObjects<Secret>(wanted, tools)).map((each) => [each.metadata.name, each]))
}

function findValueProblems(snapshot: ConsulSnapshotFacts, rendered: RenderedChart): readonly string[] {
  const { settings } = rendered
  const problems: string[] = []
  const role = isInstalledAsSecondary(settings) ? 'secondary' : 'primary'
  if (snapshot.role !== 'unknown' && snapshot.role !== role)
    problems.push(
      `the snapshot is from a ${snapshot.role}, but the values configure a ${role}: check global.federation`,
    )
  if (joinsByInvitation(settings))
    problems.push('global.federation.invitation is set: keep the federation secret until the migration has finished')
  if (resolveNaming(settings.injection).hasQualifiedNames)
    problems.push(
      'the values would rename all services, whose intentions would no longer apply: set global.enableConsulNamespaces to false',
    )
  if (snapshot.secrets.size > 0 && !mayEnableAcls(rendered))
    problems.push('the snapshot has ACL tokens, but the values disable ACLs: set global.acls.manageSystemACLs to true')
  return problems
}

/** Returns the servers' configuration files, and whether they load others from volumes. */
function serverConfigOf({ settings, objects }: RenderedChart) {
  const config: ConfigMap | undefined = objects.find(
    ({ metadata }) => metadata.name === `${settings.name}-server-config`,
  )
  const loadsVolumes = JSON.stringify(objects.filter(({ kind }) => kind === 'StatefulSet')).includes(
    '-config-dir=/consul/userconfig/',
  )
  return { files: config?.data ?? {}, loadsVolumes }
}

/** Whether the chart enables ACLs, or the user's own settings may. */
function mayEnableAcls(rendered: RenderedChart): boolean {
  const { files, loadsVolumes } = serverConfigOf(rendered)
  return (
    rendered.settings.acls.manage || loadsVolumes || /"acl(_datacenter)?"/.test(files['extra-from-values.json'] ?? '')
  )
}

/** A primary with another root than the snapshot's would replace it before Consul's sidecars have reconnected. */
export function findVaultProblems({ vault, role }: ConsulSnapshotFacts, rendered: RenderedChart): readonly string[] {
  if (isInstalledAsSecondary(rendered.settings)) return []
  const { files, loadsVolumes } = serverConfigOf(rendered)
  const text = Object.values(files).join('\n')
  const value = 'global.secretsBackend.vault.connectCA'
  const hasVault = /"ca_provider":\s*"vault"/.test(text)
  if (!vault)
    return hasVault && role !== 'unknown'
      ? [`the snapshot uses the built-in CA provider: set ${value} only after the migration`]
      : []
  if (!hasVault) return loadsVolumes ? [] : [`the snapshot's root CA is in Vault, but the values do not set ${value}`]
  const trimmed = (path: string) => path.replace(/^\/+|\/+$/g, '')
  const paths = [...text.matchAll(/"root_?pki_?path":\s*"([^"]*)"/gi)].map(([, path = '']) => trimmed(path))
  const wanted = trimmed(vault.rootPkiPath)
  return paths.every((path) => path === wanted)
    ? []
    : [`the snapshot's root CA is in Vault's mount ${JSON.stringify(wanted)}: set ${value}.rootPKIPath to that`]
}

/** The controller would generate a missing key or token, which no agent, sidecar or other datacenter knows. */
function findSecretProblems(
  snapshot: ConsulSnapshotFacts,
  settings: ControllerSettings,
  read: SecretReader,
): readonly string[] {
  const { tls, acls } = settings
  const { caCert, caKey, gossipKey, replicationToken } = secretNames(settings)
  const needsCaKey = tls.enabled && hasCaKey(settings)
  const management = managementTokenSecretRef(settings)
  const needs: readonly (readonly [boolean, SecretKeyRef, string])[] = [
    [tls.enabled, caCert, 'global.tls.enabled'],
    [needsCaKey, caKey, 'global.tls.enabled'],
    [gossipKey.secretName !== '', gossipKey, 'global.gossipEncryption'],
    [acls.manage, management, 'global.acls.manageSystemACLs'],
    [acls.manage && acls.createReplicationToken, replicationToken, 'global.acls.createReplicationToken'],
  ]
  const missing = needs
    .filter(([isNeeded, key]) => isNeeded && !read(key))
    .map(([, key, value]) => `${describe(key)} is missing: create it, or turn off ${value} if Consul did not use it`)
  if (missing.length > 0) return missing
  const problems: string[] = []
  if (needsCaKey && !isKeyOf(read(caCert) ?? '', read(caKey) ?? ''))
    problems.push(`${describe(caKey)} is not the private key of the certificate in ${describe(caCert)}`)
  // A secondary may leave its tokens to the primary.
  if (acls.manage && !isInstalledAsSecondary(settings) && !snapshot.secrets.has(read(management) ?? ''))
    problems.push(
      `the snapshot has no token with the secret in ${describe(management)}: store a management token there`,
    )
  return problems
}

const describe = ({ secretName, secretKey }: SecretKeyRef) => `the key "${secretKey}" of Secret/${secretName}`

function isKeyOf(certPem: string, keyPem: string): boolean {
  try {
    return new X509Certificate(certPem).checkPrivateKey(createPrivateKey(keyPem))
  } catch {
    return false
  }
}

async function findInjectionProblems(settings: ControllerSettings, tools: ClusterTools): Promise<readonly string[]> {
  const [pod] = settings.injection.enabled ? [] : await listInjectedPods(settings, tools)
  if (pod === undefined) return []
  const { namespace, name } = pod.metadata
  return [`pods such as ${namespace}/${name} would lose their sidecars: set connectInject.enabled to true`]
}
