/**
 * The parts from which the golden scenarios are built.
 */
import { NODE } from '../../src/proxy-watch/testing/watcher-fixture.ts'
import type { EnvoySettings, Write } from '../xds-diff/scenario.ts'

/** The writes that one Envoy sees. */
export interface Story {
  readonly name: string
  readonly about: string
  readonly envoy: EnvoySettings
  readonly steps: readonly (readonly Write[])[]
  /** By default, calls without an intention are denied. */
  readonly defaultAllow?: boolean
  /** The golden file omits the resources that are equal in this other scenario. */
  readonly base?: string
}

/** Continues a story with updates that arrive while its Envoy is connected. */
export const continued = (base: Story, name: string, about: string, ...steps: readonly Write[][]): Story => ({
  ...base,
  name,
  about,
  steps: [...base.steps, ...steps],
  base: base.name,
})

export const entry = (Kind: string, Name: string, fields: object): Write => ({
  type: 'entry',
  body: { Kind, Name, ...fields },
})

/** @param sources - each caller's action, or its L7 permissions */
export const intentions = (destination: string, sources: Readonly<Record<string, string | readonly object[]>>): Write =>
  entry('service-intentions', destination, {
    Sources: Object.entries(sources).map(([Name, rule]) =>
      typeof rule === 'string' ? { Name, Action: rule } : { Name, Permissions: rule },
    ),
  })

/** Changes nearly every filter chain, in a way that lets the server retain the earlier ones. */
export const accessLogs = (TextFormat: string): Write =>
  entry('proxy-defaults', 'global', { AccessLogs: { Enabled: true, TextFormat } })

export const register = (ID: string, Address: string, fields: object): Write => ({
  type: 'register',
  body: { Node: NODE, Address: '10.0.0.1', Service: { ID, Service: ID, Address, Port: 8443, ...fields } },
})

/** Registers a datacenter's mesh gateway, and publishes its federation state. */
export function federate(number: number, state: object = {}): Write[] {
  const gateway = register('mesh-gateway', `10.${number}.9.1`, {
    Kind: 'mesh-gateway',
    Meta: { 'consul-wan-federation': '1', 'hanse-instance-routing': number === 1 ? '1' : 'confirmed' },
    TaggedAddresses: { wan: { Address: `192.0.2.${number}`, Port: 443 } },
  })
  const at = `dc${number}`
  return [
    { ...gateway, at },
    { type: 'federationState', at, body: state },
  ]
}

/** The trust record after dc2 has joined by invitation. */
export const INVITATION: Write = {
  type: 'trust',
  body: {
    Primary: 'dc1',
    IssuerBinding: 'enforced',
    Members: ['dc1', 'dc2'].map((Datacenter) => ({
      Datacenter,
      ID: Datacenter,
      Status: 'active',
      Issuers: [{ Datacenter, Subject: `CN=${Datacenter}`, CertPEM: `issuer of ${Datacenter}` }],
    })),
  },
}
