/**
 * Benchmarks ask what users run, not the source.
 */

/** Builds the release, unless a program is named. To be called before what starts programs is loaded, which reads the name. */
export async function askRelease(): Promise<void> {
  // Scripts are plain JavaScript without types.
  const { buildRelease }: { buildRelease(): Promise<string> } = await import(
    new URL('../scripts/build.mjs', import.meta.url).href
  )
  process.env.HANSE_PROGRAM ??= await buildRelease()
}
