/**
 * One step (hop) in the diagnosis of a call, as shown to the user.
 */
import type { HopCode } from '#client'

/** What a hop checks. The names are listed in the order in which a call passes through the hops. */
export type HopName =
  | 'registration'
  | 'sidecar'
  | 'upstream'
  | 'destination'
  | 'certificate'
  | 'chain'
  | 'peering'
  | 'intention'
  | 'gateway'
  | 'endpoints'
  | 'limit'
  | 'traffic'

/**
 * The result of a hop. `warning` is a problem that does not break this call. `unknown` means that the token cannot read
 * the hop's state, or that the state is not reported.
 */
export type HopState = 'works' | 'warning' | 'broken' | 'unknown'

/** One step in the path of a call. */
export interface HopDiagnosis {
  readonly Name: HopName
  readonly State: HopState
  /** A description of what the diagnosis found at this hop. */
  readonly Text: string
  /** Advice on fixing the problem; empty if there is no advice or the command is self-explanatory. */
  readonly Hint: string
  /** A command that fixes the problem or shows details; empty if there is no such command. */
  readonly Command: string
  /** `observed` if a proxy, a health check or a server's connection shows it; `inferred` from stored configuration. */
  readonly Evidence: 'observed' | 'inferred'
  /** For a broken hop, why calls may succeed nevertheless, as a clause; otherwise empty. */
  readonly Doubt: string
  /** Identifies a finding whose remedy depends on the platform; otherwise empty. */
  readonly Code: HopCode | ''
  /** For a denied call, the destination for which an intention must allow it; otherwise empty. */
  readonly Service: string
}

/** What a hop says about its repair. */
export type Remedy = Partial<Pick<HopDiagnosis, 'Hint' | 'Command' | 'Code' | 'Service'>>

/** The remedy of a hop that the federation's status explains. */
export const SEE_FEDERATION_STATUS: Remedy = { Code: 'FEDERATION_PROBLEM', Command: 'hanse federation status' }

const hopOf =
  (State: HopState) =>
  (Name: HopName, Text: string, remedy: Remedy = {}): HopDiagnosis => ({
    Name,
    State,
    Text,
    Hint: '',
    Command: '',
    Evidence: 'inferred',
    Doubt: '',
    Code: '',
    Service: '',
    ...remedy,
  })

export const workingHop = hopOf('works')
export const warningHop = hopOf('warning')
export const brokenHop = hopOf('broken')
export const unknownHop = hopOf('unknown')

export const observed = (hop: HopDiagnosis): HopDiagnosis => ({ ...hop, Evidence: 'observed' })

/** Adds a doubt to a hop if it is broken. */
export const doubted = (hop: HopDiagnosis, Doubt: string): HopDiagnosis =>
  hop.State === 'broken' && hop.Doubt === '' ? { ...hop, Doubt } : hop

export { shellQuote } from '#base'

/** Formats a count: "1 instance", "2 instances". */
export function pluralize(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`
}
