/** The commit of each release. The tests build releases from these, and each gets the tag `vNAME.0`. */

export const COMMITS = {
  '0.1': 'aef1736c',
  '0.2': 'ea8e56d4',
  '0.3': '75988482',
  '0.4': '21e4e77e',
  '0.5': '9ff8f12e',
  '0.6': '09a32c8d',
  '0.7': 'e5e0a150',
  '0.8': '836e1907',
  '0.9': '4513117b',
  '0.10': 'ea5ea5bb',
  '0.11': 'a0a7038f',
  '0.12': '62a61541',
  '0.13': '78a1843b',
}

/** Its programs keep working, and its meshes can be upgraded node by node. */
export const LAST_RELEASE = '0.13'
