/**
 * Makes the benchmarks run the release build instead of the source.
 */

/**
 * Builds the release unless HANSE_PROGRAM is set. Call it before importing any module that starts processes, because
 * those read the variable on load.
 *
 * @returns the path of the `hanse` command
 */
export async function useReleaseBuild(): Promise<string> {
  // Scripts are plain JavaScript without types.
  const { buildRelease }: { buildRelease(): Promise<string> } = await import(
    new URL('../../scripts/build.mjs', import.meta.url).href
  )
  process.env.HANSE_PROGRAM ??= await buildRelease()
  return process.env.HANSE_PROGRAM
}
