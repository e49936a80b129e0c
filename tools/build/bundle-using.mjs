// Rolldown turns `using` into calls of a helper, and gives each package a copy of that helper.
// With these plugins, the small packages share the copy of `base`, and a user's bundle has only one.
import { join } from 'node:path'

const HELPER = '@oxc-project/runtime/helpers/usingCtx'

/** Lets the main entry point of `base`, which lies in `dir`, export the helper. */
export const exportUsingHelper = (dir) => ({
  name: 'export-using-helper',
  transform: {
    filter: { id: /index\.ts$/ },
    handler: (code, id) =>
      id === join(dir, 'src', 'index.ts')
        ? { code: `${code}export { default as _usingCtx } from '${HELPER}'\n`, map: null }
        : null,
  },
})

/** Replaces a package's own copy of the helper. */
export const importUsingHelper = {
  name: 'import-using-helper',
  transform: {
    filter: { id: /usingCtx\.js$/ },
    handler: () => ({ code: "export { _usingCtx as default } from '@leastwise/base'", map: { mappings: '' } }),
  },
}
