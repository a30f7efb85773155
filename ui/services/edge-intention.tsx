/**
 * The dialog for allowing or denying a call from the topology diagram or the traffic graph.
 */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { type IntentionDecision, otherCauseOf, type ServicePair } from '../intentions/decisions.ts'
import {
  createIntention,
  intentionApiPath,
  intentionPageUrl,
  intentionRequestBody,
  intentionServiceLabel,
  intentionSourceLabel,
  isSameName,
  requireLastingDraft,
  toIntentionDraft,
} from '../intentions/intention.ts'
import { Dialog } from '../parts/dialog.tsx'
import { ManagedByKubernetesNotice, useUndoneEdit } from '../parts/kubernetes.tsx'
import { OwnEntryNotice, useOwnEntries } from '../parts/own-entries.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { serverInfo } from '../server/facts.ts'
import { EditConflictError, writeIfUnchanged } from '../server/overwrite.ts'

export interface EdgeIntentionDialogProps {
  readonly datacenter: string
  readonly pair: ServicePair
  readonly decision: IntentionDecision
  /** Whether the form preselects "allowed" instead of the current decision. */
  readonly proposesAllow?: boolean
  readonly onClose: () => void
  /** Shown below the explanation. */
  readonly children?: ComponentChildren
}

/**
 * Describes a call between two services. The source's datacenter is included only if it differs from the datacenter
 * that the page shows.
 */
export function describeCall({ source, sourceDatacenter, destination }: ServicePair, datacenter: string): string {
  return `${source}${sourceDatacenter === datacenter ? '' : ` in ${sourceDatacenter}`} calls ${destination}`
}

/**
 * Explains the current intention decision for a call, and lets the user change it. By default, the change applies only
 * to calls from the source service's datacenter.
 */
export function EdgeIntentionDialog({
  datacenter,
  pair,
  decision,
  proposesAllow,
  onClose,
  children,
}: EdgeIntentionDialogProps) {
  const { source, sourceDatacenter, destination } = pair
  const { verdict, intention, managed } = decision
  const [own] = useOwnEntries(datacenter, 'service-intentions', destination)
  const isExact =
    intention !== undefined &&
    isSameName(intention.SourceName, source) &&
    isSameName(intention.DestinationName, destination)
  const exact = isExact ? intention : undefined
  const undone = useUndoneEdit(datacenter, 'service-intentions', destination, managed?.Meta)
  const isManaged = undone !== undefined || (managed !== undefined && own !== undefined)
  const mayWrite = usePermission({ datacenter, right: 'intention:write', on: destination })
  const isPlain = mayWrite && !isManaged && (exact === undefined || verdict !== 'per request')
  // Freeze the intention as it was when the dialog opened, so that the fields do not change while the user edits them.
  const [opened] = useState(exact)
  const [isForAll, setForAll] = useState(false)
  const hasOwn = Boolean(opened?.SourceDatacenter)
  // An intention for all datacenters also affects calls from other datacenters, so overwrite such an intention only if
  // the user selected all datacenters.
  const begun = hasOwn || isForAll ? opened : undefined
  const save = async (form: FormData) => {
    // An intention for the source service's datacenter may have been created while the dialog was open. That intention
    // would take precedence over the intention being saved, so report a conflict.
    if (isForAll && exact?.SourceDatacenter) throw new EditConflictError()
    const SourceDatacenter = isForAll ? '' : sourceDatacenter
    const shown = toIntentionDraft(begun ?? { SourceName: source, SourceDatacenter, DestinationName: destination })
    const action = form.get('action') === 'deny' ? 'deny' : 'allow'
    const draft = { ...shown, action, description: String(form.get('description') ?? '') } as const
    if (begun === undefined) return createIntention(datacenter, draft)
    await requireLastingDraft(datacenter, draft)
    const path = intentionApiPath(serverInfo.primaryDatacenter, shown)
    await writeIfUnchanged({ path, draftOf: toIntentionDraft, shown, body: intentionRequestBody(draft) })
  }
  return (
    <Dialog
      title={describeCall(pair, datacenter)}
      confirmLabel={isPlain ? (begun ? 'Save' : 'Create the intention') : undefined}
      onDone={save}
      onClose={onClose}
    >
      <p class="soft">{reasonOf(decision)}</p>
      {own && !undone && <OwnEntryNotice datacenter={datacenter} own={own} />}
      {undone && <ManagedByKubernetesNotice undone={undone} call={verdict === 'denied' ? undefined : pair} />}
      {!mayWrite && !isManaged && <MissingPermissionBanner right="intention:write" on={destination} />}
      {children}
      {isPlain && (
        <>
          {!hasOwn && <Callers pair={pair} isForAll={isForAll} onChange={setForAll} />}
          <Fields isDenied={verdict === 'denied' && !proposesAllow} description={begun?.Description} />
          <p class="soft">{reachOf(pair, isForAll)}</p>
        </>
      )}
      {!isPlain && exact !== undefined && (
        <p>
          <a href={intentionPageUrl(datacenter, exact)}>View the intention</a>
        </p>
      )}
    </Dialog>
  )
}

interface CallersProps {
  readonly pair: ServicePair
  readonly isForAll: boolean
  readonly onChange: (isForAll: boolean) => void
}

/**
 * Lets the user apply the intention to the source service in one datacenter or in all datacenters. The second option is
 * needed because a federation with Consul servers only accepts intentions for all datacenters.
 */
function Callers({ pair: { source, sourceDatacenter }, isForAll, onChange }: CallersProps) {
  return (
    <fieldset>
      <legend>Apply to</legend>
      {[false, true].map((isAll) => (
        <label key={String(isAll)} class="choice">
          <input type="radio" name="callers" checked={isAll === isForAll} onChange={() => onChange(isAll)} />{' '}
          <bdi>{`${source} in ${isAll ? 'all datacenters' : sourceDatacenter}`}</bdi>
        </label>
      ))}
    </fieldset>
  )
}

/**
 * Describes which calls the intention will affect. An intention always applies to the destination in every datacenter.
 */
function reachOf({ source, sourceDatacenter, destination }: ServicePair, isForAll: boolean): string {
  const callers = isForAll ? `every datacenter without a more specific intention` : `${sourceDatacenter} only`
  return `This applies to ${source} in ${callers}, wherever ${destination} runs.`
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
        <legend>Calls are</legend>
        <label class="choice">
          <input type="radio" name="action" value="allow" defaultChecked={!isDenied} /> allowed
        </label>
        <label class="choice">
          <input type="radio" name="action" value="deny" defaultChecked={isDenied} /> denied
        </label>
      </fieldset>
      <label>
        Description (optional)
        <input name="description" maxLength={512} defaultValue={description} />
      </label>
    </>
  )
}

function reasonOf(decision: IntentionDecision): string {
  const { verdict, intention, isOverruled } = decision
  if (verdict === 'unknown' || verdict === 'asking')
    return 'Cannot determine whether this call is allowed: your token needs intentions:read.'
  if (decision.isBlocked)
    return 'This call is denied by a block, which outranks every intention. The Intentions page lists it.'
  if (intention === undefined) return `This call is ${verdict} ${otherCauseOf(decision)}: no intention matches it.`
  if (isOverruled) return `This call is ${verdict} ${otherCauseOf(decision)}.`
  if (verdict === 'per request') return 'Each request is evaluated against the L7 permissions of an intention.'
  const from = intention.SourceDatacenter ? '' : ', which applies to callers in all datacenters'
  return `This call is ${verdict} by the intention ${intentionSourceLabel(intention)} → ${intentionServiceLabel(intention.DestinationName)}${from}.`
}
