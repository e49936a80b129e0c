/**
 * A running process can rename or remove a file between a listing and its use. The walk then starts again, so it misses
 * no file.
 */
export function walkLiveDirectory<T>(walk: () => T): T {
  for (let attempt = 1; ; attempt += 1)
    try {
      return walk()
    } catch (error) {
      if (attempt === 20 || (error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
}
