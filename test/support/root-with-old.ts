/**
 * A script for a new mount namespace. It enters a root that has the machine's directories, and also `/old/reports` with
 * the file `march`. All users may change those.
 */
export const ENTER_ROOT_WITH_OLD = `mount -t tmpfs -o mode=755 root /media && cd /media
  for each in /*; do
    case $each in /media|/old) continue ;; esac
    if [ -L "$each" ]; then cp -P "$each" .
    elif [ -d "$each" ]; then mkdir ".$each" && mount --rbind "$each" ".$each"
    fi
  done
  mkdir -p former old/reports && echo figures >old/reports/march && chmod -R a+rwX old
  pivot_root . former && umount -l /former && cd /`
