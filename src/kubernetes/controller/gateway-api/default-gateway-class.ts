/**
 * Creates the release's GatewayClass. The GatewayClass is not part of the chart, for two reasons: its CRD may be
 * installed after the chart, and deleting the CRD would make `helm upgrade` and `helm uninstall` fail.
 */
import { OptionalCrdInformer } from '../../api/discovered-informer.ts'
import type { InformerDependencies } from '../../api/informer.ts'
import type { KubeObject, KubeResourceType } from '../../api/kube-api.ts'
import { ROLES } from '../../api/resources.ts'
import { GATEWAY_CLASSES } from '../../gateway-api/objects.ts'
import { GATEWAY_CONTROLLER_NAME } from '../../gateway-api/statuses.ts'
import type { ControllerSettings } from '../settings.ts'

const CLUSTER_ROLES: KubeResourceType = { ...ROLES, plural: 'clusterroles', kind: 'ClusterRole', namespaced: false }

export class DefaultGatewayClassInstaller {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #classes: OptionalCrdInformer<KubeObject>

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, onChange: () => void) {
    this.#settings = settings
    this.#dependencies = dependencies
    const filter = ({ metadata }: KubeObject) => metadata.name === settings.apiGateways.className
    this.#classes = new OptionalCrdInformer({ resource: GATEWAY_CLASSES, filter, onChange }, dependencies)
  }

  /** Creates the class if its CRD exists. The controller never changes an existing class of that name. */
  async reconcile(): Promise<void> {
    const { api, log } = this.#dependencies
    const { name: prefix, release, apiGateways } = this.#settings
    await this.#classes.ready
    const { resource } = this.#classes
    if (resource === undefined || this.#classes.get(apiGateways.className) !== undefined) return
    // Make the chart's ClusterRole the owner, so that Kubernetes garbage-collects the GatewayClass when API gateways
    // are disabled or the release is uninstalled.
    const role = await api.get(CLUSTER_ROLES, `${prefix}-api-gateway`)
    if (role === undefined) return
    const { name, uid } = role.metadata
    const metadata = {
      name: apiGateways.className,
      labels: { app: 'consul', release, component: 'api-gateway' },
      ownerReferences: [{ apiVersion: `${ROLES.group}/${ROLES.version}`, kind: CLUSTER_ROLES.kind, name, uid }],
    }
    const created = await api.create(resource, { metadata, spec: { controllerName: GATEWAY_CONTROLLER_NAME } })
    if (created) log.info('created the GatewayClass', { name: metadata.name })
  }
}
