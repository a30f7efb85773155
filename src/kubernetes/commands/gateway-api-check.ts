/**
 * Checks what API gateways need from the cluster: the Gateway API CRDs, and a name for their GatewayClass. Neither
 * prevents an installation, so the findings are warnings.
 */
import { messageOf } from '#base'
import type { ControllerSettings } from '../controller/settings.ts'
import { type ClassObject, otherReleaseOf } from '../gateway-api/class-owner.ts'
import type { GatewayClass } from '../gateway-api/objects.ts'
import { CONTROLLER_NAME } from '../gateway-api/statuses.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { listGatewayApi } from './gateway-api-objects.ts'

type Settings = {
  readonly release: string
  readonly apiGateways: Pick<ControllerSettings['apiGateways'], 'enabled' | 'className'>
}

const what = 'Gateway API'

export async function checkGatewayApi(
  settings: Settings,
  tools: Pick<ClusterTools, 'get'>,
): Promise<readonly Finding[]> {
  if (!settings.apiGateways.enabled) return []
  try {
    const classes = await listGatewayApi<GatewayClass>(tools, 'gatewayclasses')
    if (classes !== undefined) return foreignClassFindings(settings.apiGateways.className, settings.release, classes)
    const hint = 'install them now or later: https://gateway-api.sigs.k8s.io/guides/'
    return [{ level: 'warning', what, text: 'the CRDs are not installed, and API gateways wait for them', hint }]
  } catch (error) {
    return [{ level: 'warning', what, text: `cannot list the GatewayClasses: ${messageOf(error)}` }]
  }
}

/** Reports that another controller or release has the name of the release's GatewayClass. */
export function foreignClassFindings(
  className: string,
  release: string,
  classes: readonly ClassObject[],
): readonly Finding[] {
  const found = classes.find(({ metadata }) => metadata.name === className)
  if (found === undefined) return []
  const [controller = CONTROLLER_NAME, other] = [found.spec?.controllerName, otherReleaseOf(found, release)]
  if (controller === CONTROLLER_NAME && other === undefined) return []
  const owner = controller === CONTROLLER_NAME ? `the release "${other}"` : `the controller ${controller}`
  const text = `GatewayClass "${className}" belongs to ${owner}, which keeps its Gateways`
  return [{ level: 'warning', what, text, hint: 'choose another name with connectInject.apiGateway.className' }]
}
