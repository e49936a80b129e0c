const SOURCES = new URL('../../../../../packages/secrets/src/', import.meta.url).href

/** The imports of a script in another process. Both name sources, so that the script gets one copy of `Secret`. */
export const MOUNT_IMPORTS = `import { Secret } from '${SOURCES}secret.ts'
import { openTmpfsMount } from '${SOURCES}node/tmpfs/tmpfs-mount.ts'`
