package sqlrepair

import "encoding/json"

// Checking returns tables whose lists set [Row.HasHeaders]. Unless headers is empty, those lists also read each
// row's headers, and keep none. No server compares them, so its collation and its JSON functions have no say.
func (t *Tables) Checking(headers map[string]string) *Tables {
	checking := *t
	checking.headers = headers
	return &checking
}

// hasHeaders reports whether stored headers include the wanted ones. A wanted value must not be empty.
func hasHeaders(stored []byte, wanted map[string]string) bool {
	var headers map[string]string
	// Erased headers give none. If a value is not a string, the others still count.
	_ = json.Unmarshal(stored, &headers)
	for name, value := range wanted {
		if headers[name] != value {
			return false
		}
	}
	return true
}
