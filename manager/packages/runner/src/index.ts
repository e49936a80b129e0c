export { checkRegistryLogins, findRegistryLogin } from './containers/images/registry-logins.ts'
export { openTaskDirectoriesOnDisk } from './mounts/disk-mount.ts'
export { openNodePrograms } from './programs/node-programs.ts'
