/**
 * The window in which a call that is drawn is allowed or denied.
 */
import { useState } from 'preact/hooks'
import type { Decision, Pair } from '../intentions/decisions.ts'
import {
  bodyOf,
  callersOf,
  createIntention,
  draftOf,
  intentionAddress,
  intentionPath,
  isSameName,
  nameOf,
} from '../intentions/intention.ts'
import { Dialog } from '../parts/dialog.tsx'
import { ManagedByKubernetes } from '../parts/kubernetes.tsx'
import { facts } from '../server/facts.ts'
import { OvertakenError, overwrite } from '../server/overwrite.ts'

export interface EdgeIntentionProps {
  readonly datacenter: string
  readonly pair: Pair
  readonly decision: Decision
  readonly onClose: () => void
}

/** Names a call; the datacenter of the caller is said where it is not that of the page. */
export function callInWords({ source, sourceDatacenter, destination }: Pair, datacenter: string): string {
  return `${source}${sourceDatacenter === datacenter ? '' : ` of ${sourceDatacenter}`} calls ${destination}`
}

/** Says how a call is judged and why, and has the user decide it: for the caller's datacenter, unless all are chosen. */
export function EdgeIntention({ datacenter, pair, decision, onClose }: EdgeIntentionProps) {
  const { source, sourceDatacenter, destination } = pair
  const { verdict, intention, managed } = decision
  const isExact =
    intention !== undefined &&
    isSameName(intention.SourceName, source) &&
    isSameName(intention.DestinationName, destination)
  const exact = isExact ? intention : undefined
  const isPlain = managed === undefined && (exact === undefined || verdict !== 'by request')
  // The fields stay as they were when the window was opened, whatever becomes of the intention meanwhile.
  const [opened] = useState(exact)
  const [isForAll, setForAll] = useState(false)
  const hasOwn = Boolean(opened?.SourceDatacenter)
  // An intention for all datacenters decides other calls too, so it is written over only where that was chosen.
  const begun = hasOwn || isForAll ? opened : undefined
  const save = async (form: FormData) => {
    // One for the caller's datacenter that was made meanwhile would go on deciding this call.
    if (isForAll && exact?.SourceDatacenter) throw new OvertakenError()
    const SourceDatacenter = isForAll ? '' : sourceDatacenter
    const shown = draftOf(begun ?? { SourceName: source, SourceDatacenter, DestinationName: destination })
    const action = form.get('action') === 'deny' ? 'deny' : 'allow'
    const draft = { ...shown, action, description: String(form.get('description') ?? '') } as const
    if (begun === undefined) return createIntention(datacenter, draft)
    const path = intentionPath(facts.primaryDatacenter, shown)
    await overwrite({ path, draftOf, shown, body: bodyOf(draft) })
  }
  return (
    <Dialog
      title={callInWords(pair, datacenter)}
      does={isPlain ? (begun ? 'Save' : 'Create the intention') : undefined}
      onDone={save}
      onClose={onClose}
    >
      <p class="soft">{reasonOf(decision)}</p>
      {managed !== undefined && (
        <ManagedByKubernetes kind="service-intentions" name={destination} meta={managed.Meta} />
      )}
      {isPlain && (
        <>
          {!hasOwn && <Callers pair={pair} isForAll={isForAll} onChange={setForAll} />}
          <Fields isDenied={verdict === 'denied'} description={begun?.Description} />
          <p class="soft">{reachOf(pair, isForAll)}</p>
        </>
      )}
      {!isPlain && exact !== undefined && (
        <p>
          <a href={intentionAddress(datacenter, exact)}>See the intention</a>
        </p>
      )}
    </Dialog>
  )
}

interface CallersProps {
  readonly pair: Pair
  readonly isForAll: boolean
  readonly onChange: (isForAll: boolean) => void
}

/** Both are offered because a federation with servers of Consul takes only intentions for all datacenters. */
function Callers({ pair: { source, sourceDatacenter }, isForAll, onChange }: CallersProps) {
  return (
    <fieldset>
      <legend>Decide for</legend>
      {[false, true].map((isAll) => (
        <label key={String(isAll)} class="choice">
          <input type="radio" name="callers" checked={isAll === isForAll} onChange={() => onChange(isAll)} />{' '}
          <bdi>{`${source} of ${isAll ? 'all datacenters' : sourceDatacenter}`}</bdi>
        </label>
      ))}
    </fieldset>
  )
}

/** Whom the saving concerns. No intention names the datacenter of the service that is called. */
function reachOf({ source, sourceDatacenter, destination }: Pair, isForAll: boolean): string {
  const callers = isForAll ? `every datacenter that has no intention of its own for it` : `${sourceDatacenter} alone`
  return `This concerns ${source} of ${callers}, wherever ${destination} runs.`
}

function Fields({
  isDenied,
  description = '',
}: {
  readonly isDenied: boolean
  readonly description?: string | undefined
}) {
  return (
    <>
      <fieldset>
        <legend>Calls are to be</legend>
        <label class="choice">
          <input type="radio" name="action" value="allow" defaultChecked={!isDenied} /> allowed
        </label>
        <label class="choice">
          <input type="radio" name="action" value="deny" defaultChecked={isDenied} /> denied
        </label>
      </fieldset>
      <label>
        Why (optional)
        <input name="description" maxLength={512} defaultValue={description} />
      </label>
    </>
  )
}

function reasonOf({ verdict, intention }: Decision): string {
  if (verdict === 'unknown' || verdict === 'asking')
    return 'It is not known whether this is allowed: that takes intentions:read.'
  if (intention === undefined) return `It is ${verdict} by the default policy: no intention is about it.`
  if (verdict === 'by request') return 'Each request is judged by the permissions of an intention.'
  const from = intention.SourceDatacenter ? '' : ', which is about callers of all datacenters'
  return `It is ${verdict} by the intention ${callersOf(intention)} → ${nameOf(intention.DestinationName)}${from}.`
}
