/**
 * The details dialog for the traffic between two services. Shows the metrics and, if calls were denied, a form for an
 * intention that allows them.
 */

import { useState } from 'preact/hooks'
import { useIntentionDecisions } from '../intentions/decisions.ts'
import { sourceParameter } from '../intentions/intention.ts'
import { DEFAULT_NAMESPACE, nameWithoutNamespace } from '../intentions/namespaces.ts'
import { Dialog } from '../parts/dialog.tsx'
import { CopyButton, DefinitionList } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { errorClass, StatusCodes } from '../parts/traffic-cells.tsx'
import {
  durationSeconds,
  hasOnlyConnections,
  latencyText,
  percentText,
  requestRateText,
} from '../parts/traffic-figures.ts'
import { formatByteRate } from '../parts/units.tsx'
import { withQueryParams } from '../server/request.ts'
import { peerOfLocation, type TrafficStats } from '../server/traffic.ts'
import { EdgeIntentionDialog } from '../services/edge-intention.tsx'
import { TcpPorts } from '../services/tcp-ports.tsx'
import { formatCallLabel, type ServicePairTraffic } from './calls.ts'

interface CallDialogProps {
  readonly datacenter: string
  readonly call: ServicePairTraffic
  readonly onClose: () => void
}

export function CallDetailsDialog(props: CallDialogProps) {
  const { call, onClose } = props
  // Decide only once, when the dialog opens, so that the intention form does not vanish when the denied calls age out
  // of the time window.
  const [isDenied] = useState(call.figures.Denied > 0 && call.from.service !== '')
  const [callingPeer, calledPeer] = [call.from, call.to].map(({ datacenter }) => peerOfLocation(datacenter))
  if (isDenied && !callingPeer && !calledPeer) return <DeniedCall {...props} />
  const allowing = { source: sourceParameter(call.from.service, callingPeer), destination: call.to.service }
  return (
    <Dialog title={formatCallLabel(call)} onDone={async () => {}} onClose={onClose}>
      <Figures figures={call.figures} />
      {isDenied && callingPeer && (
        <p>
          Only an intention with the peer’s name admits this caller.{' '}
          <a href={withQueryParams(pageUrl(call.to.datacenter, 'intentions', 'create'), allowing)}>Create one</a>
        </p>
      )}
      {hasOnlyConnections(call.figures) && !calledPeer && (
        <TcpPorts datacenter={call.to.datacenter} service={call.to.service} hasOnlyConnections />
      )}
    </Dialog>
  )
}

function DeniedCall({ datacenter, call: { from, to, figures }, onClose }: CallDialogProps) {
  const pair = { source: from.service, sourceDatacenter: from.datacenter, destination: to.service }
  // Evaluate intentions in the callee's datacenter, which enforces them. The datacenter selected in the UI may have a
  // different default policy.
  const decision = useIntentionDecisions(to.datacenter, [pair])(pair)
  // Render nothing until the intention decision has loaded, because the form takes its initial values from the first
  // render. After that, keep the form open even while the decision reloads.
  const [isLoaded, setLoaded] = useState(false)
  if (!isLoaded && decision.verdict === 'asking') return null
  if (!isLoaded) setLoaded(true)
  return (
    <EdgeIntentionDialog datacenter={datacenter} pair={pair} decision={decision} proposesAllow onClose={onClose}>
      {decision.managed !== undefined && decision.verdict === 'denied' && <ResourceSource from={from} to={to} />}
      {figures.Requests === 0 && decision.verdict === 'denied' && (
        <p>The caller’s identity on a denied TCP connection may be forged. Allow this call only if you expect it.</p>
      )}
      <Figures figures={figures} />
    </EdgeIntentionDialog>
  )
}

/**
 * Shows the YAML that the user must add to a ServiceIntentions resource to allow a call. The UI cannot edit Kubernetes
 * resources itself.
 */
function ResourceSource({ from, to }: Pick<ServicePairTraffic, 'from' | 'to'>) {
  // If only the destination has a namespace, write `default` for the source explicitly. In ServiceIntentions, an
  // omitted source namespace means the destination's namespace.
  const namespace = from.namespace ?? (to.namespace === undefined ? undefined : DEFAULT_NAMESPACE)
  const fields = { name: nameWithoutNamespace(from.service, from.namespace), namespace, datacenter: from.datacenter }
  const lines = Object.entries(fields).flatMap(([name, value]) => (value ? [`${name}: ${JSON.stringify(value)}`] : []))
  const yaml = `- ${[...lines, 'action: allow'].join('\n  ')}`
  return (
    <div>
      <p>
        To allow the call, put this entry in <code>spec.sources</code>. It replaces any entry for the same caller and
        datacenter. <CopyButton text={yaml} />
      </p>
      <pre>{yaml}</pre>
    </div>
  )
}

/** Lists the traffic metrics, omitting those that are zero or unavailable. */
function Figures({ figures }: { readonly figures: TrafficStats }) {
  const seconds = durationSeconds(figures)
  const { Requests, Errors, Denied, Connections, FailedConnections, OpenConnections, BytesSent, BytesReceived } =
    figures
  const { RequestsPerSecond, SuccessRate, P50Ms, P95Ms, P99Ms } = figures
  const count = (value: number) => value.toLocaleString('en')
  const latencies = `p50 ${latencyText(P50Ms)}, p95 ${latencyText(P95Ms)}, p99 ${latencyText(P99Ms)}`
  const connections = `${count(Connections)} new, ${count(OpenConnections)} open, ${count(FailedConnections)} failed`
  const data = `${formatByteRate(BytesSent / seconds)} sent, ${formatByteRate(BytesReceived / seconds)} received`
  return (
    <DefinitionList
      rows={[
        ['Requests', Requests === 0 ? '' : `${count(Requests)} (${requestRateText(RequestsPerSecond)})`],
        ['Success rate', SuccessRate === null ? '' : percentText(SuccessRate)],
        ['Errors', Errors === 0 ? '' : <span class={errorClass(figures)}>{count(Errors)}</span>],
        ['Status codes', figures.Statuses ? <StatusCodes figures={figures} /> : ''],
        ['Denied', Denied === 0 ? '' : count(Denied)],
        ['Latency', P50Ms === null ? '' : latencies],
        ['Connections', Connections + OpenConnections + FailedConnections === 0 ? '' : connections],
        ['Data', BytesSent + BytesReceived === 0 ? '' : data],
      ]}
    />
  )
}
