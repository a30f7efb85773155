/**
 * The controller's part in backups: keeps an encrypted copy of the release (release-backup.ts) in a Secret that the servers
 * mount. The servers take a backup whenever that file changes.
 */
import { hash } from 'node:crypto'
import type { HelmValues } from '../api/helm-release.ts'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import { allSecretNames, managementTokenSecretRef, secretNames } from '../api/object-names.ts'
import { encodeSecretData, SECRETS, type Secret } from '../api/resources.ts'
import { type KubeSecretStore, MANAGED_BY_LABELS } from '../controller/secrets/secrets.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { CONFIG_MAPS } from '../gateway-api/certificates.ts'
import {
  helmValuesIn,
  portableObject,
  type ReleaseBackup,
  type SavedObject,
  SEALED_RELEASE_KEY,
  sealRelease,
} from './release-backup.ts'

type HelmRevision = Secret & { readonly values?: HelmValues | undefined }

/** Leaves out what a new cluster generates itself, and the invitation, which works only once. */
function savedSecretNames(settings: ControllerSettings): readonly string[] {
  const { authMethod, webhookCert, sealedRelease, restoreMarker } = secretNames(settings)
  const names = allSecretNames({ ...settings, invitation: { secretName: '', secretKey: '' } })
  return [...new Set(names)].filter((name) => ![authMethod, webhookCert, sealedRelease, restoreMarker].includes(name))
}

/** The Secrets without which a restored datacenter would not work. */
function essentialSecretNames(settings: ControllerSettings): readonly string[] {
  const { caCert, caKey, gossipKey, serverCert } = secretNames(settings)
  const keys = [gossipKey]
  const identity = settings.serverCert.secretName === '' ? caKey : { secretName: serverCert, secretKey: 'tls.key' }
  if (settings.servers.certificates) keys.push(caCert, identity)
  if (settings.acls.manage) keys.push(managementTokenSecretRef(settings))
  return keys.flatMap(({ secretName }) => secretName || [])
}

/** Reconciles the Secret with the encrypted release. */
export class ReleaseSealer {
  readonly #settings: ControllerSettings
  readonly #secrets: KubeSecretStore
  readonly #dependencies: InformerDependencies
  readonly #revisions: Informer<HelmRevision>

  constructor(
    settings: ControllerSettings,
    secrets: KubeSecretStore,
    dependencies: InformerDependencies,
    onChange: () => void,
  ) {
    this.#settings = settings
    this.#secrets = secrets
    this.#dependencies = dependencies
    const { namespace, release } = settings
    const labelSelector = `owner=helm,name=${release},status!=superseded`
    const trim = (secret: Secret): HelmRevision => ({ metadata: secret.metadata, values: helmValuesIn(secret) })
    this.#revisions = new Informer(
      { resource: SECRETS, namespace, labelSelector, pageSize: 5, trim, onChange },
      dependencies,
    )
    secrets.onChange(onChange)
  }

  /**
   * @param managementToken - takes the place of a lost management token in the copy
   * @throws KUBE_STATUS, also if the result is too large for a Secret
   */
  async reconcile(managementToken?: string): Promise<void> {
    await Promise.all([this.#secrets.ready, this.#revisions.ready])
    // The newest backup must stay usable while the namespace is being deleted. Other tasks report a missing Secret.
    if (!essentialSecretNames(this.#settings).every((name) => this.#secret(name, managementToken))) return
    const { recipients } = this.#settings.backup
    const secretName = secretNames(this.#settings).sealedRelease
    const release = await this.#read(managementToken)
    // Each encryption gives other bytes, which would trigger a backup.
    const checksum = hash('sha256', JSON.stringify([recipients, release]))
    if (this.#secrets.value({ secretName, secretKey: 'checksum' }) === checksum) return
    const sealed = await sealRelease(release, recipients)
    await this.#secrets.write(secretName, { [SEALED_RELEASE_KEY]: sealed, checksum })
  }

  #secret(name: string, managementToken: string | undefined): Secret | undefined {
    const stored = this.#secrets.get(name)
    const { secretName, secretKey } = managementTokenSecretRef(this.#settings)
    if (name !== secretName || managementToken === undefined) return stored
    const data = { ...stored?.data, ...encodeSecretData({ [secretKey]: managementToken }) }
    return { metadata: { name, labels: MANAGED_BY_LABELS }, type: 'Opaque', ...stored, data }
  }

  async #read(managementToken: string | undefined): Promise<ReleaseBackup> {
    const { release, namespace, datacenter, backup } = this.#settings
    const configMaps = await Promise.all(
      backup.configMaps.map((name) => this.#dependencies.api.get<SavedObject>(CONFIG_MAPS, name, namespace)),
    )
    const saved = (objects: readonly (SavedObject | undefined)[]) =>
      objects.flatMap((each) => (each ? portableObject(each) : []))
    // Even a failed upgrade has changed the objects, so the last revision describes them best.
    const numberOf = ({ metadata }: Secret) => Number(metadata.labels?.version ?? 0)
    const [last] = this.#revisions.all.toSorted((a, b) => numberOf(b) - numberOf(a))
    return {
      release,
      namespace,
      datacenter,
      name: this.#settings.name,
      values: last?.values,
      secrets: saved(savedSecretNames(this.#settings).map((name) => this.#secret(name, managementToken))),
      configMaps: saved(configMaps),
    }
  }
}
