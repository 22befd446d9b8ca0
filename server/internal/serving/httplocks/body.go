package httplocks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

const maxBody = 4 << 10

var errMediaType = errors.New("want application/json, application/x-www-form-urlencoded or multipart/form-data")

// isText tells of each parameter of any method whether JSON has it as a string, or else as a number.
var isText = map[string]bool{
	"key": true, "name": true, "token": true, "after": true, "value": true,
	"wait": false, "lease": false, "share": false, "poll": false,
}

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, *problem) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, newProblem(http.StatusRequestEntityTooLarge, protocol.CodeBadRequest, fmt.Sprintf("the body has more than %d bytes", maxBody))
	} else if err != nil {
		return nil, newProblem(http.StatusRequestTimeout, protocol.CodeBadRequest, fmt.Sprintf("the body did not arrive whole within %v", readFor))
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // or it would end a wait
	return body, nil
}

// addBody adds the parameters of a form or a JSON object.
func addBody(given url.Values, contentType string, body []byte) error {
	media, details, _ := mime.ParseMediaType(contentType)
	text := bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\uFEFF")))
	switch {
	case len(text) == 0:
		return nil
	case media == "application/json" || text[0] == '{': // curl -d calls everything a form
		return addJSON(given, text)
	case media == "multipart/form-data":
		return addParts(given, body, details["boundary"])
	case media != "application/x-www-form-urlencoded":
		return fmt.Errorf("the body has the type %.64q: %w", contentType, errMediaType)
	}
	form, err := url.ParseQuery(string(text))
	if err != nil {
		return fmt.Errorf("the form can't be read: %w", err)
	}
	for name, values := range form {
		given[name] = append(given[name], values...)
	}
	return nil
}

func addParts(given url.Values, body []byte, boundary string) error {
	if !bytes.Contains(body, []byte("--"+boundary+"--")) { // NextPart takes some forms that are cut off for whole ones
		return errors.New("the multipart form lacks its last boundary")
	}
	parts := multipart.NewReader(bytes.NewReader(body), boundary)
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped one means that the form is broken
			return nil
		}
		var value []byte
		if err == nil {
			value, err = io.ReadAll(part)
		}
		if err != nil {
			return fmt.Errorf("the multipart form can't be read: %w", err)
		}
		given.Add(part.FormName(), string(value))
	}
}

func addJSON(given url.Values, text []byte) error {
	if text[0] != '{' || !json.Valid(text) || !utf8.Valid(text) {
		return errors.New(`the body is no JSON object in UTF-8: want one like {"lease": 30}`)
	}
	dec := json.NewDecoder(bytes.NewReader(text)) // a map would hide a name that is there twice
	dec.UseNumber()
	for _, err := dec.Token(); err == nil && dec.More(); {
		token, _ := dec.Token()
		name, _ := token.(string)
		var value any
		err = dec.Decode(&value)
		number, isNumber := value.(json.Number)
		word, isWord := value.(string)
		wantText, known := isText[name]
		switch {
		case known && value == nil: // libraries write null for a field that is not set
			continue
		case !known:
		case isNumber && (name == "token" || name == "after"):
			return fmt.Errorf("%s must be a JSON string, not %.64s; a token as a number may have been rounded", name, number)
		case wantText && !isWord:
			return fmt.Errorf("%s must be a JSON string: put it in quotes", name)
		case !wantText && !isNumber:
			return fmt.Errorf("%s must be a JSON number", name)
		}
		given.Add(name, word+number.String())
	}
	return nil
}
