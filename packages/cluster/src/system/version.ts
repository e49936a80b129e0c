/**
 * The version of this release; a test compares it with `package.json`. It is not read from that file, which a bundled
 * program lacks and an upgrade replaces under a running manager.
 */
export const VERSION = '0.3.0'
