// This program prints the exported names of the Go package in a directory.
//
//	go run go_names.go CLIENT-DIRECTORY
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os"
	"strings"
)

// printFields prints the exported fields of a struct, including those of its embedded structs.
func printFields(name string, t types.Type) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	fields, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < fields.NumFields(); i++ {
		field := fields.Field(i)
		if field.Exported() {
			fmt.Printf("field %s.%s\n", name, field.Name())
		}
		if field.Embedded() {
			printFields(name, field.Type())
		}
	}
}

// printMethods prints the exported methods of a type, including promoted ones.
func printMethods(name string, t types.Type) {
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	methods := types.NewMethodSet(t)
	for i := 0; i < methods.Len(); i++ {
		if method := methods.At(i).Obj(); method.Exported() {
			fmt.Printf("method %s.%s\n", name, method.Name())
		}
	}
}

func main() {
	positions := token.NewFileSet()
	isSource := func(file fs.FileInfo) bool { return !strings.HasSuffix(file.Name(), "_test.go") }
	packages, err := parser.ParseDir(positions, os.Args[1], isSource, 0)
	if err != nil {
		log.Fatal(err)
	}
	var files []*ast.File
	for _, file := range packages["holdfast"].Files {
		files = append(files, file)
	}
	// The names do not depend on the imports, which are slow to load, so the errors about them are ignored.
	config := types.Config{IgnoreFuncBodies: true, Error: func(error) {}}
	client, _ := config.Check("holdfast", positions, files, nil)
	for _, name := range client.Scope().Names() {
		object := client.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		kind := strings.Fields(object.String())[0] // const, func, type or var
		fmt.Println(kind, name)
		if kind == "type" {
			printFields(name, object.Type())
			printMethods(name, object.Type())
		}
	}
}
