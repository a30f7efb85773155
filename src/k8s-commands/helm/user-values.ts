/**
 * Reads the values that a user passes to Helm, for decisions that depend on whether a value is set. Helm still gets the
 * files and flags themselves.
 */
import { readFile, stat } from 'node:fs/promises'
import { isMap, parse, parseAllDocuments } from 'yaml'
import { type HelmValues, isHelmValues } from '#kubernetes'
import { blankSwitches } from './switches.ts'
import { at, merged, withoutValue, withValue } from './values.ts'

/** Helm stores a release in a Secret, so usable values are far smaller. */
const MAX_VALUES_FILE_BYTES = 8 * 1024 * 1024

const readValuesFiles = async (paths: readonly string[]) => merged(...(await Promise.all(paths.map(readValuesFile))))

/**
 * Merges values files and `--set` flags with Helm's precedence. The flags' values stay strings. A switch that the files
 * leave blank is absent.
 */
export async function readUserValues(valuesFiles: readonly string[], set: readonly string[] = []): Promise<HelmValues> {
  const files = await readValuesFiles(valuesFiles)
  let values = blankSwitches(files).reduce((rest, { path }) => withoutValue(rest, path), files)
  for (const assignment of set.flatMap((each) => each.split(/(?<!\\),/))) {
    const [, path, value] = /^([^=]+)=(.*)$/s.exec(assignment) ?? []
    if (path !== undefined) values = withValue(values, path, value === 'null' ? null : value)
  }
  return values
}

/**
 * Returns the `--set` values that keep the switches of `base` where the files leave them blank. Helm would let the blank
 * win, and the switch would be off.
 */
export async function keptSwitches(base: unknown, valuesFiles: readonly string[]): Promise<readonly string[]> {
  return blankSwitches(await readValuesFiles(valuesFiles))
    .map(({ path }) => `${path}=${at(base, path)}`)
    .filter((assignment) => /=(true|false)$/i.test(assignment))
}

/** Rejects a pipe: a command runs Helm several times, and all but the first run would find it empty. */
export async function findUnrepeatableValues(valuesFiles: readonly string[]) {
  for (const file of valuesFiles) {
    // Helm reports a missing file, and reads URLs.
    const found = await stat(file).catch(() => undefined)
    if (file === '-' || file === '/dev/stdin' || (found?.isFile() === false && file !== '/dev/null'))
      return { reason: `the values in "${file}" are not in a regular file`, advice: 'save them to a file, or use -set' }
  }
  return undefined
}

/** Describes the first repetition in a values file by which Helm can lose values, if there is one. */
export async function findRepetitionInValues(path: string): Promise<string | undefined> {
  const documents = parseAllDocuments(await readValuesText(path).catch(() => ''), { merge: true })
  const repeated = documents.flatMap(({ errors }) => errors).find(({ code }) => code === 'DUPLICATE_KEY')
  if (repeated) return `${path}:${repeated.linePos?.[0].line} repeats a key, and Helm uses only its last value`
  if (documents.filter(({ contents }) => isMap(contents)).length < 2) return undefined
  return `${path} has several YAML documents, of which some versions of Helm read only the first`
}

/** Returns '' for a pipe, which only Helm may consume. */
async function readValuesText(path: string): Promise<string> {
  const file = await stat(path)
  return file.isFile() && file.size <= MAX_VALUES_FILE_BYTES ? readFile(path, 'utf8') : ''
}

async function readValuesFile(path: string): Promise<HelmValues> {
  try {
    const values: unknown = parse(await readValuesText(path), { uniqueKeys: false, logLevel: 'error' })
    return isHelmValues(values) ? values : {}
  } catch {
    // Helm reports an invalid file. It can also read a URL, whose values then count as unset here.
    return {}
  }
}
