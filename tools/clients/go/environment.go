package holdfast

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// readEnvironment fills in the settings that the caller has left empty.
func (config *Config) readEnvironment() error {
	if config.URL == "" {
		config.URL = os.Getenv("HOLDFAST_URL")
	}
	if config.CAFile == "" {
		config.CAFile = os.Getenv("HOLDFAST_CA_FILE")
	}
	if config.Token != "" || config.TokenFunc != nil || config.Username != "" || config.Password != "" {
		return nil
	}
	var set []string
	lookup := func(name string) string {
		value := os.Getenv(name)
		if value != "" {
			set = append(set, name)
		}
		return value
	}
	login, file := lookup("HOLDFAST_BASIC_AUTH"), lookup("HOLDFAST_ACCESS_TOKEN_FILE")
	config.Token = lookup("HOLDFAST_ACCESS_TOKEN")
	switch {
	case len(set) > 1:
		return fmt.Errorf("conflicting credentials: set only one of %s", strings.Join(set, " and "))
	case login != "":
		var found bool
		if config.Username, config.Password, found = strings.Cut(login, ":"); !found {
			return errors.New("invalid HOLDFAST_BASIC_AUTH: expected NAME:PASSWORD")
		}
	case file != "":
		path, err := filepath.Abs(file)
		if err != nil {
			return fmt.Errorf("cannot read HOLDFAST_ACCESS_TOKEN_FILE: %w", err)
		}
		config.TokenFunc = func(context.Context) (string, error) {
			token, err := os.ReadFile(path)
			if err != nil {
				return "", fmt.Errorf("%w: check HOLDFAST_ACCESS_TOKEN_FILE", err)
			}
			return string(token), nil
		}
	}
	return nil
}
