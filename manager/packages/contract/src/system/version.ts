/**
 * The version of this release. A test compares it with `package.json`. The version is not read from `package.json` at
 * run time, because a bundled program has no such file, and an upgrade replaces the file while a manager is running.
 */
export const VERSION = '0.19.0'
