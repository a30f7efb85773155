/**
 * The part of the CA's driver that talks to Vault: it keeps a client for the current settings, and runs the effect
 * `ask-vault`.
 */
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf, foldCase, SECOND_MS } from '#base'
import type { CAEffect } from './authority.ts'
import type { VaultResult } from './primary-vault.ts'
import type { VaultSettings } from './vault/settings.ts'
import {
  type IntermediateRequest,
  VaultRoot,
  type VaultRootContent,
  type VaultRootDependencies,
} from './vault/vault-root.ts'

/** The trust record limits only a member's successful requests, but Vault may store a certificate for a failed one. */
const PAUSE_AFTER_FAILURE_MS = 5 * SECOND_MS

/** What the CA needs from its server to use Vault. */
export interface VaultDependencies {
  /** Only the primary uses them. Call the driver's reconcile() when they change. */
  settings(): VaultSettings | undefined
  /** Whether the servers of other datacenters must present a certificate to this server. */
  identifiesCallers(): boolean
  /** Starts this server's federation tasks in a datacenter that runs alone, because issuer binding needs them. */
  requireTrustRecord(): void
}

export class VaultDriver {
  readonly #dependencies: VaultRootDependencies
  readonly #onChange: () => void
  /** Why a member must wait: Vault is signing for it, or has just failed to. So no member can flood Vault. */
  readonly #waitingMembers = new Map<string, string>()
  #client: { readonly settings: VaultSettings; readonly root: VaultRoot } | undefined

  constructor(dependencies: VaultRootDependencies, onChange: () => void) {
    this.#dependencies = dependencies
    this.#onChange = onChange
  }

  /** Undefined without settings. */
  get content(): VaultRootContent | undefined {
    return this.#client?.root.content
  }

  /** Starts, replaces or stops the client. @returns whether the settings have changed */
  use(settings: VaultSettings | undefined): boolean {
    if (isDeepStrictEqual(settings, this.#client?.settings)) return false
    this.#client?.root.stop()
    this.#client = settings && { settings, root: new VaultRoot(settings, this.#dependencies) }
    void this.#client?.root.start(this.#onChange)
    return true
  }

  /** Has Vault sign an intermediate. Never rejects. */
  async sign({ request, purpose }: Extract<CAEffect, { kind: 'ask-vault' }>): Promise<VaultResult> {
    if ('key' in purpose) return this.#sign(request)
    const member = foldCase(purpose.call.caller?.datacenter ?? '')
    const problem = this.#waitingMembers.get(member)
    if (problem !== undefined) return { problem }
    this.#waitingMembers.set(member, `Vault is still signing an earlier request of "${member}"`)
    const result = await this.#sign(request)
    if ('problem' in result) {
      this.#waitingMembers.set(member, result.problem)
      this.#dependencies.clock.after(PAUSE_AFTER_FAILURE_MS, () => this.#waitingMembers.delete(member))
    } else this.#waitingMembers.delete(member)
    return result
  }

  async #sign(request: IntermediateRequest): Promise<VaultResult> {
    if (!this.#client) return { problem: 'the settings for Vault were removed' }
    try {
      return { certPem: await this.#client.root.signIntermediate(request) }
    } catch (error) {
      return { problem: errorMessageOf(error) }
    }
  }
}
