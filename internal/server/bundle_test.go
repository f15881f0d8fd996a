package server

import (
	"reflect"
	"strings"
	"testing"
)

func TestBundleHidesTheTextOfEverySetting(t *testing.T) {
	const secret = "https://ops:planted@host/"
	c := anyConfig()
	for key, field := range c.fields() {
		switch field.Kind() {
		case reflect.String:
			field.SetString(secret)
		case reflect.Slice:
			if field.Type().Elem().Kind() == reflect.String {
				field.Set(reflect.Append(field, reflect.ValueOf(secret).Convert(field.Type().Elem())))
			}
		case reflect.Map:
			field.Set(reflect.MakeMap(field.Type()))
			for name, value := range map[string]string{"plugin.option": secret, "default_pass": "4711"} {
				field.SetMapIndex(reflect.ValueOf(name), reflect.ValueOf(value).Convert(field.Type().Elem()))
			}
		}
		if key == "bind" {
			field.SetString("10.0.0.1")
		}
	}
	values := c.publicValues()
	for key, value := range values {
		if strings.Contains(value, "planted") || strings.Contains(value, "4711") {
			t.Errorf("%s is shown as %q", key, value)
		}
	}
	if values["bind"] != "10.0.0.1" || values["amqp.settings.default_pass"] != "(hidden)" {
		t.Errorf("got the settings %v", values)
	}
}
