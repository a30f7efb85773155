/**
 * Lists the ways in which a sidecar hands the connections of a Destination to a terminating gateway. Both proxies use
 * this list, so they agree on each SNI.
 */
import { hash } from 'node:crypto'
import { canonicalHost } from '#base'
import type { ServiceDefaults } from '#codec'
import { type DestinationForm, destinationFormOf, isGuardedAddress } from '../destinations.ts'
import { findHostNameProblem } from '../entries/field-checks.ts'
import { externalDestinationSni } from '../names.ts'
import { isAddressAcceptedByEnvoy } from './endpoints.ts'

/** The addresses of those host names that sidecars recognize by address. A name that has none yet is listed too. */
export type ResolvedHosts = Readonly<Record<string, readonly string[]>>

export interface DestinationTarget {
  /** As written in the config entry. */
  readonly written: string
  readonly form: DestinationForm
  /** With a wildcard or `Ranges`, a sidecar puts the host or IP that the application dialed in front of it. */
  readonly SNI: string
  /** The CIDRs or IPs that select this target. The gateway then connects to the IP that the application dialed. */
  readonly Ranges?: readonly string[]
}

interface DestinationInputs {
  readonly trustDomain: string
  readonly datacenter: string
  readonly service: string
  readonly destination: NonNullable<ServiceDefaults['Destination']>
  readonly resolved: ResolvedHosts | undefined
}

export function destinationTargetsOf(inputs: DestinationInputs): DestinationTarget[] {
  const { trustDomain, datacenter, service, destination, resolved = {} } = inputs
  const sniOf = (address: string) => externalDestinationSni(trustDomain, service, datacenter, address)
  return [...new Set(destination.Addresses)].filter(isAddressAcceptedByEnvoy).flatMap((written) => {
    const target = { written, form: destinationFormOf(written), SNI: sniOf(written) }
    // A replicated entry was not validated here, and a wildcard becomes part of a CEL expression.
    if (target.form === 'wildcard')
      return findHostNameProblem(written, { wildcard: true }) || !/^\*\.[^.]+\../.test(written) ? [] : [target]
    if (target.form === 'cidr') return written.includes('%') ? [] : [{ ...target, Ranges: [written] }]
    if (!Object.hasOwn(resolved, written)) return written.includes('*') || written.includes('/') ? [] : [target]
    // Short, to leave room for the IP.
    return [target, { ...target, SNI: sniOf(`ip-${hash('sha256', written).slice(0, 12)}`), Ranges: resolved[written]! }]
  })
}

/** Whether a confined Destination must not use a target at all. The gateway checks the other forms on each connection. */
export const isGuardedTarget = ({ form, written }: DestinationTarget): boolean =>
  form === 'ip' && isGuardedAddress(canonicalHost(written))
