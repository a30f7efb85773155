/**
 * Checks the prerequisites of API gateways: the Gateway API CRDs are installed, and the GatewayClass name is not taken.
 * The chart installs even if these checks fail, so the findings are warnings.
 */
import { errorMessageOf } from '#base'
import {
  type ControllerSettings,
  findOtherOwningHelmRelease,
  GATEWAY_CONTROLLER_NAME,
  type GatewayClass,
  type GatewayClassObject,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listGatewayApiObjects } from '../cluster/gateway-api-objects.ts'

type Settings = {
  readonly release: string
  readonly apiGateways: Pick<ControllerSettings['apiGateways'], 'enabled' | 'className'>
}

const what = 'Gateway API'

export async function checkGatewayApi(
  settings: Settings,
  tools: Pick<ClusterTools, 'listTrimmed'>,
): Promise<readonly Finding[]> {
  if (!settings.apiGateways.enabled) return []
  try {
    const classes = await listGatewayApiObjects<GatewayClass>(tools, 'gatewayclasses')
    if (classes !== undefined)
      return checkGatewayClassConflict(settings.apiGateways.className, settings.release, classes)
    const hint = 'install the Gateway API CRDs, before or after the chart: https://gateway-api.sigs.k8s.io/guides/'
    return [{ level: 'warning', what, text: 'the CRDs are not installed, so API gateways cannot be created yet', hint }]
  } catch (error) {
    return [{ level: 'warning', what, text: `cannot list the GatewayClasses: ${errorMessageOf(error)}` }]
  }
}

/** Warns if the configured GatewayClass already exists and belongs to another controller or Helm release. */
export function checkGatewayClassConflict(
  className: string,
  release: string,
  classes: readonly GatewayClassObject[],
): readonly Finding[] {
  const found = classes.find(({ metadata }) => metadata.name === className)
  if (found === undefined) return []
  const [controller = GATEWAY_CONTROLLER_NAME, other] = [
    found.spec?.controllerName,
    findOtherOwningHelmRelease(found, release),
  ]
  if (controller === GATEWAY_CONTROLLER_NAME && other === undefined) return []
  const owner = controller === GATEWAY_CONTROLLER_NAME ? `the release "${other}"` : `the controller ${controller}`
  const text = `GatewayClass "${className}" belongs to ${owner}, which continues to manage the Gateways of that class`
  return [{ level: 'warning', what, text, hint: 'choose another name with connectInject.apiGateway.className' }]
}
