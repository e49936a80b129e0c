import type { Needs } from '../parts.ts'
import type { Outside } from './outside.ts'

/** Keeps secrets as they are at their sources until the manager stops. */
export async function followSources(
  { outside }: Needs<'announce' | 'now' | 'sleep' | 'store'> & { readonly outside: Outside },
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted()
  await outside.follow()
}
