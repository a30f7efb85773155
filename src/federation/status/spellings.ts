/**
 * Reports stored settings that are ambiguous or have no effect. Most come from earlier releases, snapshots, bootstrap
 * entries, or a primary that runs Consul.
 */
import { configEntryName, findConflictingSpellings } from '#codec'
import { findIneffectiveSettings, findProxyTypeWarnings } from '#mesh'
import type { State } from '#state'
import type { FederationProblem } from './status.ts'

const MAX_REPORTED = 8
const MAX_MESSAGE_CHARACTERS = 1024

/** Memoized by record, because the diagnostics run every two seconds. */
const checked = new WeakMap<object, readonly string[]>()

function messagesOf(record: object, find: () => readonly string[]): readonly string[] {
  const messages = checked.get(record) ?? find().slice(0, 1)
  checked.set(record, messages)
  return messages
}

export function findAmbiguousSettingProblems(state: Pick<State, 'read'>): readonly FederationProblem[] {
  const { value: messages } = state.read((tx) => [
    ...tx.aclAuthMethods
      .all()
      .flatMap((method) =>
        messagesOf(method, () =>
          findConflictingSpellings(method.Config, 'Config').map((text) => `auth method "${method.Name}": ${text}`),
        ),
      ),
    ...[...tx.federationEntries.ofKind('proxy-defaults'), ...tx.federationEntries.ofKind('service-defaults')].flatMap(
      (entry) =>
        messagesOf(entry, () =>
          [...findIneffectiveSettings(entry), ...findProxyTypeWarnings(entry)].map(
            (text) => `${entry.Kind} "${configEntryName(entry)}": ${text}`,
          ),
        ),
    ),
  ])
  return messages.slice(0, MAX_REPORTED).map((message) => ({
    Code: 'SETTING_AMBIGUOUS',
    Message: message.slice(0, MAX_MESSAGE_CHARACTERS),
    Hint: 'write each field once, in its documented spelling and format. Until then, an extension with an ambiguous ProxyType applies to every kind of proxy that it could mean',
  }))
}
