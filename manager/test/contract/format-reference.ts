import type { Reference } from '@leastwise/secrets/reference.ts'

/** Writes a reference to a secret in its canonical form. */
export function formatReference({ source, target, uid, gid, mode, version }: Reference): string {
  return [
    `source=${source}`,
    `target=${target}`,
    ...(uid === null ? [] : [`uid=${uid}`]),
    ...(gid === null ? [] : [`gid=${gid}`]),
    `mode=0${mode.toString(8).padStart(3, '0')}`,
    ...(version === undefined ? [] : [`version=${version}`]),
  ].join(',')
}
