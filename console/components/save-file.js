// Saves data that the page has collected as a file.

/** @param {string} name @param {string} type the media type @param {Blob[]} parts */
export function saveFile(name, type, parts) {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob(parts, { type }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000)
}
