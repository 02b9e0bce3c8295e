package sqlitetest

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// ManualDSN returns the DSN that the manual gives a driver, for the file at path. root is the repository's folder.
func ManualDSN(root, driver, path string) (string, error) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "produce", "pools.md")) //nolint:gosec // a test names the folder
	if err != nil {
		return "", err
	}
	row := regexp.MustCompile(regexp.QuoteMeta(driver) + ".* \\| `(.*)`").FindSubmatch(page)
	if row == nil {
		return "", fmt.Errorf("the manual has no DSN for %s", driver)
	}
	file := url.URL{Path: filepath.ToSlash(path)}
	return strings.Replace(string(row[1]), "shop.db", file.EscapedPath(), 1), nil
}
