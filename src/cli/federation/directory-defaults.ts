/**
 * The generation of defaults in the configuration directory that `federation join` or `import` writes. The directory
 * may already hold the operator's own files.
 */
import { existsSync } from 'node:fs'
import { inheritedGeneration } from '#base'
import type { Invitation } from '#federation'

/** Returns the merged settings of the directory's files; undefined if they cannot be read. */
async function settingsIn(directory: string) {
  const { loadConfigTree } = await import('#agent')
  try {
    return existsSync(directory) ? loadConfigTree({ paths: [directory] }) : {}
  } catch {
    return undefined
  }
}

/** The settings that give a datacenter its primary's generation. */
export interface InheritedDefaults {
  readonly defaults?: string | undefined
  readonly acl?: { readonly enabled: false }
  readonly encrypt?: ''
}

/** Returns the settings for a new datacenter. It inherits nothing if its files name a generation, or it may have run before. */
export async function inheritDefaults(invitation: Invitation, directory: string): Promise<InheritedDefaults> {
  const defaults = inheritedGeneration(invitation.defaults)
  const own = defaults && (await settingsIn(directory))
  if (!own || own['defaults']) return {}
  const { isNewDataDirectory } = await import('#agent')
  // A flag or another directory can name the data directory of a server that these files already configure.
  const dataDir = own['data_dir']
  if (typeof dataDir === 'string' ? !isNewDataDirectory(dataDir) : Object.keys(own).length > 0) return {}
  // The generation turns on both, which must be as in the primary.
  return {
    defaults,
    ...(!invitation.acls && { acl: { enabled: false } }),
    ...(!invitation.encrypted && own['encrypt'] === undefined && { encrypt: '' }),
  }
}

/** Returns a warning if no file of the directory names a generation. @param ofPrimary - if it is known */
export async function unsetDirectoryWarning(directory: string, ofPrimary?: string): Promise<string | undefined> {
  const { unsetDefaultsWarning } = await import('#agent')
  const settings = await settingsIn(directory)
  const warning = settings && unsetDefaultsWarning(settings)
  const primary = ofPrimary ? `The primary has defaults "${ofPrimary}". ` : ''
  return warning && `Warning: ${warning}. ${primary}ACLs and gossip encryption must stay as in the primary`
}
