/**
 * Derives the verdict of a call's diagnosis from its hops. The servers do so, and so does the CLI after adding hops.
 */

/** One step in the path of a call; see troubleshoot/hop.ts. */
interface CallHop {
  readonly Name: string
  readonly State: string
  readonly Text: string
  readonly Hint: string
  readonly Command: string
  readonly Evidence: string
  readonly Doubt: string
  readonly Code?: string
}

/** The hops that report real calls: the application's, and those of `-live`. */
const CALL_HOPS: ReadonlySet<string> = new Set(['traffic', 'dns', 'connect', 'mtls', 'request'])

const isOfCalls = ({ Name, Evidence }: CallHop) => CALL_HOPS.has(Name) && Evidence === 'observed'

/**
 * Returns the verdict, its sentence, and whether real calls support it.
 *
 * A broken hop with a `Doubt` proves nothing by itself, but it is the likely cause once real calls fail.
 */
export function concludeCall(source: string, destination: string, hops: readonly CallHop[]) {
  const isAnswered = hops.some(({ Name, State }) => Name === 'request' && State === 'works')
  const broken = hops
    .filter(({ State }) => State === 'broken')
    .map((hop) => (isAnswered ? { ...hop, Doubt: hop.Doubt || 'the live call succeeded' } : hop))
  const hasFailed = broken.some((hop) => isOfCalls(hop) && hop.Doubt === '')
  const certain = hasFailed ? broken[0] : broken.find(({ Doubt }) => Doubt === '')
  if (certain) {
    const Evidence = hasFailed ? 'observed' : 'inferred'
    return { Verdict: 'broken', Text: `${source} cannot call ${destination}: ${certain.Text}`, Evidence }
  }
  // Only a call that has passed shows what a cluster peer's intentions allow.
  const isAdmitted = isAnswered || hops.some((each) => each.Name === 'traffic' && each.State === 'works')
  const hop =
    broken[0] ?? hops.find(({ State, Code }) => State === 'unknown' && !(isAdmitted && Code === 'PEER_INTENTIONS'))
  if (hop) {
    const Text = `cannot determine whether ${source} can call ${destination}: ${hop.Text}${hop.Doubt && `, but ${hop.Doubt}`}`
    return { Verdict: 'unknown', Text, Evidence: 'inferred' }
  }
  const hasPassed = hops.some(
    (each) => isOfCalls(each) && each.State === 'works' && /^(?:traffic|mtls)$/.test(each.Name),
  )
  return { Verdict: 'works', Text: `${source} can call ${destination}`, Evidence: hasPassed ? 'observed' : 'inferred' }
}
