type OpenDirectories = Set<{ readonly directory: string }>

/** The directories of open blocks and logs. The set is global, because each package has a copy of this module. */
export const openDirectories = (): OpenDirectories =>
  ((globalThis as Record<symbol, OpenDirectories>)[Symbol.for('leastwise.open-directories')] ??= new Set())
